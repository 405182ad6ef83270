import {
  generateKeyPairSync,
  type KeyObject,
  randomUUID,
  sign,
} from "node:crypto";

import { create } from "@bufbuild/protobuf";

import {
  RunFunctionResponseSchema,
  Severity,
} from "../../../src/gen/run_function_pb.js";
import { moduleWithResponse } from "../../../test/support/fixed-response.js";
import type { Login } from "../../../test/support/harness/registry/registry-auth.js";
import {
  type ScriptedRegistry,
  startScriptedRegistry,
} from "../../../test/support/harness/registry/scripted-registry.js";
import { leb128 } from "../../../test/support/wasm-binary.js";
import { MANIFEST_TYPE } from "../../registry.js";

/** A signed module whose only result is its own tag. */
export interface Release {
  readonly registry: ScriptedRegistry;
  readonly repository: string;
  readonly tag: string;
  readonly digest: string;
}

/** A public and a private registry, and the key that signs their modules. */
export interface Registries {
  readonly ownRepositories: readonly string[];
  /** The current login of the private registry. */
  readonly login: Login;
  publicKey(): string;
  publish(name: string, isPrivate: boolean): Promise<Release>;
  releaseCount(): number;
  rotatePassword(): void;
  /** Replaces the key, and signs these releases again. */
  rotateKey(releases: readonly Release[]): void;
  /** Outages alternate between HTTP 503 and dropped connections. */
  duringOutage<T>(work: () => Promise<T>): Promise<T>;
  stop(): Promise<void>;
}

const ORGANIZATION = "acme";
const PADDING_BYTES = 64 * 1024;
/** A custom section with an empty name. */
const PADDING = Buffer.concat([
  Uint8Array.of(0),
  leb128(PADDING_BYTES),
  Buffer.alloc(PADDING_BYTES),
]);
/** The size of a Sigstore bundle with a certificate and a transparency log proof. */
const SIGNATURE_BYTES = 5_500;

export async function startRegistries(): Promise<Registries> {
  const publicRegistry = await startScriptedRegistry();
  const privateRegistry = await startScriptedRegistry();
  const both = [publicRegistry, privateRegistry];
  const login = { username: "robot", password: randomUUID() };
  const tokens = privateRegistry.requireBearer(login, { tokenTtlSeconds: 300 });
  let keys = newKeys();
  let releases = 0;
  let outages = 0;
  let isDown = false;
  for (const registry of both)
    registry.intercept(() => {
      if (!isDown) return "pass";
      return outages % 2 === 0 ? "drop" : { status: 503 };
    });

  return {
    ownRepositories: both.map(
      ({ authority }) => `${authority}/${ORGANIZATION}`,
    ),
    login,
    publicKey: () => keys.publicKey.export({ type: "spki", format: "pem" }),
    async publish(name, isPrivate) {
      const registry = isPrivate ? privateRegistry : publicRegistry;
      const repository = `${ORGANIZATION}/${name}`;
      const tag = `1.0.${++releases}`;
      const { manifestDigest: digest } = registry.addModule(repository, {
        wasm: await moduleReporting(tag),
        manifest: JSON.stringify({ abi: 1, name, version: tag }),
        tag,
      });
      const release = { registry, repository, tag, digest };
      attachSignature(release, keys.privateKey);
      return release;
    },
    releaseCount: () => releases,
    rotatePassword() {
      login.password = randomUUID();
      tokens.revoke();
    },
    rotateKey(current) {
      keys = newKeys();
      for (const release of current) attachSignature(release, keys.privateKey);
    },
    duringOutage(work) {
      outages += 1;
      isDown = true;
      return work().finally(() => (isDown = false));
    },
    async stop() {
      for (const registry of both) await registry.stop();
    },
  };
}

function newKeys() {
  return generateKeyPairSync("ec", { namedCurve: "P-256" });
}

async function moduleReporting(message: string): Promise<Uint8Array> {
  const results = [{ severity: Severity.NORMAL, message }];
  const response = create(RunFunctionResponseSchema, { results });
  return Buffer.concat([await moduleWithResponse(response), PADDING]);
}

/** Stores a signature as cosign 2 does. */
function attachSignature(
  { digest, registry, repository }: Release,
  key: KeyObject,
): void {
  const blob = (mediaType: string, bytes: Buffer) => ({
    mediaType,
    digest: registry.addBlob(bytes),
    size: bytes.length,
  });
  const payload = Buffer.from(
    JSON.stringify({
      critical: { image: { "docker-manifest-digest": digest } },
      optional: { padding: "x".repeat(SIGNATURE_BYTES) },
    }),
  );
  const signature = sign("sha256", payload, key).toString("base64");
  const layer = {
    ...blob("application/vnd.dev.cosign.simplesigning.v1+json", payload),
    annotations: { "dev.cosignproject.cosign/signature": signature },
  };
  const config = blob(
    "application/vnd.oci.image.config.v1+json",
    Buffer.from("{}"),
  );
  registry.addManifest(
    repository,
    { schemaVersion: 2, mediaType: MANIFEST_TYPE, config, layers: [layer] },
    `${digest.replace(":", "-")}.sig`,
  );
}
