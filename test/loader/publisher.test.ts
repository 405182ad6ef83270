import { writeFileSync } from "node:fs";
import path from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import {
  createPublisher,
  createSourceParsers,
  type Publication,
  type Publisher,
} from "../../src/loader/index.js";
import type { OciReference } from "../../src/common/ports.js";
import {
  type ScriptedRegistry,
  startScriptedRegistry,
} from "../support/harness/registry/scripted-registry.js";
import { realClock, recordingLogger } from "../function/fixtures.js";
import { openScope } from "./loading.js";
import { tar } from "./oci/tar-writer.js";
import { PushRegistry, REPOSITORY, Store } from "./oci/push-registry.js";
import { tempDir } from "../support/harness/workspace.js";
import {
  listReferrers,
  MODULE as SUBJECT,
} from "./signatures/signed-module.js";
import { UNAVAILABLE } from "./pulling.js";
import { CODE_ARTIFACT } from "../../src/loader/precompiled/code-artifact.js";
import { sha256 } from "../support/digest.js";

const MODULE = Buffer.from("\0asm\x01\0\0\0 a module");
const MAX_MODULE_BYTES = 1024 * 1024;
const LOGIN = { username: "tester", password: "hunter2" };
const BASIC = `Basic ${Buffer.from("tester:hunter2").toString("base64")}`;
const SCHEME = {
  insecureHosts: [],
  registryCas: new Map(),
  tokenServers: new Map(),
};

let dir: string;
let publisher: Publisher | null;

beforeEach(() => {
  dir = tempDir();
  writeFileSync(path.join(dir, "fn.wasm"), MODULE);
  publisher = null;
});
afterEach(async () => {
  await publisher?.close();
});

describe("loader/publisher push", () => {
  let store: Store;
  let registry: PushRegistry;

  beforeEach(async () => {
    store = new Store();
    registry = await new PushRegistry(store, BASIC).listen();
    registry.override = ({ headers }) =>
      headers.authorization === undefined
        ? {
            status: 401,
            headers: { "www-authenticate": 'Basic realm="registry"' },
          }
        : null;
  });
  afterEach(() => registry.close());

  it("authenticates with the credential from the Docker config", async () => {
    const { digest } = await publisherFor(registry.host, LOGIN).push(
      publication(registry.host),
      openScope(),
    );

    expect([...store.manifests.keys()]).toEqual(["v1", digest]);
    expect([...store.blobs.keys()]).toContain(sha256(MODULE));
    // Only the first request is anonymous.
    const anonymous = registry.received.filter(
      ({ headers }) => headers.authorization === undefined,
    );
    expect(anonymous).toHaveLength(1);
  });

  it("retries a transient failure", async () => {
    let failures = 1;
    const { override } = registry;
    registry.override = (request) =>
      request.method === "PUT" &&
      request.headers.authorization !== undefined &&
      failures-- > 0
        ? { status: 503 }
        : override(request);

    await publisherFor(registry.host, LOGIN).push(
      publication(registry.host),
      openScope(),
    );

    expect(store.manifests.has("v1")).toBe(true);
  });

  it.each([
    { name: "no credential", login: null },
    {
      name: "a wrong credential",
      login: { ...LOGIN, password: "hunter2-wrong" },
    },
  ])(
    "fails with $name, naming the reference but not the password",
    async ({ login }) => {
      const pushed = publisherFor(registry.host, login).push(
        publication(registry.host),
        openScope(),
      );

      const error: unknown = await pushed.catch((thrown: unknown) => thrown);
      expect(error).toMatchObject({
        code: "registry-auth-failed",
        message: expect.stringMatching(
          `^cannot push ${registry.host}/${REPOSITORY}:v1: ${registry.host}`,
        ) as string,
      });
      expect(String(error)).not.toContain("hunter2-wrong");
      expect(store.blobs.size).toBe(0);
    },
  );

  it("does not overwrite a referrers tag that is not an index", async () => {
    const pushing = publisherFor(registry.host, LOGIN);
    const module = publication(registry.host);
    module.ref = { ...module.ref, tag: SUBJECT.replace(":", "-") };
    await pushing.push(module, openScope());
    const code = { ...module, files: [], subject: { digest: SUBJECT } };

    await expect(pushing.pushCode(code, openScope())).rejects.toThrow(
      "does not point to an OCI index",
    );
  });
});

describe("loader/publisher inspect", () => {
  let registry: ScriptedRegistry;

  beforeEach(async () => {
    registry = await startScriptedRegistry();
  });
  afterEach(() => registry.stop());

  it("requests a pull-only token and does not download the module layer", async () => {
    registry.requireBearer(LOGIN);
    const { manifestDigest, layerDigest } = registry.addModule("a/b", {
      wasm: MODULE,
      manifest: '{"abi":1}',
      tag: "v1",
    });

    const found = await publisherFor(registry.authority, LOGIN).inspect(
      reference(`${registry.authority}/a/b:v1`),
      MAX_MODULE_BYTES,
      openScope(),
    );

    expect(found).toMatchObject({
      digest: manifestDigest,
      layers: [
        { digest: layerDigest, role: "module" },
        { role: "module-manifest" },
      ],
      moduleManifest: { form: "layer", bytes: Buffer.from('{"abi":1}') },
    });
    const scopes = registry.requests.flatMap(({ query }) =>
      query.getAll("scope"),
    );
    expect(scopes).toEqual(["repository:a/b:pull"]);
    expect(
      registry.requests.map(({ path: requestPath }) => requestPath),
    ).not.toContain(`/v2/a/b/blobs/${layerDigest}`);
  });

  it.each([
    {
      name: "a single tar layer",
      layer: "application/vnd.oci.image.layer.v1.tar",
      content: { tar: tar({ name: "fn.wasm", data: MODULE }) },
      role: "module-in-tar",
    },
    {
      name: "a single layer of unknown media type",
      layer: "application/x",
      content: {},
      role: "module",
    },
  ])("identifies the module in $name", async ({ layer, content, role }) => {
    registry.addModule("a/b", {
      wasm: MODULE,
      layerMediaType: layer,
      tag: "v1",
      ...content,
    });

    const { layers } = await publisherFor(registry.authority, null).inspect(
      reference(`${registry.authority}/a/b:v1`),
      MAX_MODULE_BYTES,
      openScope(),
    );

    expect(layers).toMatchObject([{ mediaType: layer, role }]);
  });

  it.each([
    {
      name: "a reference without a tag or digest",
      ref: "",
      code: "artifact-invalid",
      want: "the reference has no tag and no digest",
    },
    {
      name: "an artifact without a module",
      ref: ":zip",
      code: "artifact-invalid",
      want: "no layer is a module",
    },
    {
      name: "an image without a module",
      ref: ":image",
      code: "artifact-invalid",
      want: 'the layer has no module: expected a regular file fn.wasm or ./fn.wasm or /fn.wasm, got "greeter.wasm"',
    },
  ])("refuses $name", async ({ ref, code, want }) => {
    registry.addModule("a/b", {
      wasm: MODULE,
      tar: tar({ name: "greeter.wasm", data: MODULE }),
      tag: "image",
    });
    registry.addModule("a/b", {
      wasm: MODULE,
      layerMediaType: "application/zip",
      tag: "zip",
    });

    await expect(
      publisherFor(registry.authority, null).inspect(
        reference(`${registry.authority}/a/b${ref}`),
        MAX_MODULE_BYTES,
        openScope(),
      ),
    ).rejects.toMatchObject({
      code,
      message: expect.stringContaining(
        `cannot inspect ${registry.authority}/a/b${ref}: ${want}`,
      ) as string,
    });
  });

  it.each([
    ["does not match sha256:", "manifests", "{}"],
    ["its module's manifest: expected sha256:", "blobs", "[]"],
    ["is a layer or config blob", "manifests", MODULE],
  ])(
    "refuses other content than the digest stands for: %s",
    async (want, kind, body) => {
      const added = registry.addModule("a/b", { wasm: MODULE, manifest: "{}" });
      const digest = body === MODULE ? added.layerDigest : added.manifestDigest;
      registry.intercept((request) =>
        request.path.includes(kind) ? { status: 200, body } : "pass",
      );
      const ref = reference(`${registry.authority}/a/b@${digest}`);

      await expect(
        publisherFor("", null).inspect(ref, MAX_MODULE_BYTES, openScope()),
      ).rejects.toThrow(want);
    },
  );

  it.each([
    ["lacks the module", "hub", "404"],
    ["cannot have so long a name", "m".repeat(254), "--registry-mirror"],
  ])(
    "falls back from a mirror that %s, unless only mirrors are allowed",
    async (_, prefix, want) => {
      const { authority } = registry;
      const added = registry.addModule("a/b", { wasm: MODULE, tag: "v1" });
      const mirrors = new Map([[authority, `${authority}/${prefix}`]]);
      const ref = reference(`${authority}/a/b:v1`);
      const lookUp = (mirrorOnly) =>
        publisherFor("", null, { mirrors, mirrorOnly }).digestOf(
          ref,
          openScope(),
        );

      expect(await lookUp(false)).toBe(added.manifestDigest);
      await expect(lookUp(true)).rejects.toThrow(want);
    },
  );

  it.each(["/referrers/", "/manifests/sha256:"])(
    "reports a failure of %s instead of listing no compiled code",
    async (failing) => {
      listReferrers(registry, {
        referrers: [{ digest: SUBJECT, artifactType: CODE_ARTIFACT }],
      });
      registry.intercept((request) =>
        request.path.includes(failing) ? UNAVAILABLE : "pass",
      );
      const ref = reference(`${registry.authority}/a/b:v1`);

      await expect(
        publisherFor("", null).listCode(ref, SUBJECT, [], openScope()),
      ).rejects.toThrow("503");
    },
  );
});

function publisherFor(host: string, login, options = {}): Publisher {
  const file = path.join(dir, "config.json");
  const auths = login === null ? {} : { [host]: login };
  writeFileSync(file, JSON.stringify({ auths }));
  publisher = createPublisher(
    { ...SCHEME, dockerConfigFile: file, env: {}, ...options },
    { clock: realClock, logger: recordingLogger().logger },
  );
  return publisher;
}

function publication(host: string): Publication {
  return {
    ref: reference(`${host}/${REPOSITORY}:v1`),
    module: { digest: sha256(MODULE), sizeBytes: MODULE.length, abi: 1 },
    modulePath: path.join(dir, "fn.wasm"),
    manifestJson: null,
    annotations: new Map(),
    givenAnnotations: new Map(),
    created: new Date(0),
    overwrite: false,
    onProgress: () => undefined,
  };
}

function reference(text: string): OciReference {
  const parsed = createSourceParsers(SCHEME).parseReference(text);
  if (parsed.kind === "ok") return parsed.value;
  throw new Error(parsed.message);
}
