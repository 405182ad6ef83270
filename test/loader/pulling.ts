import { mkdirSync, writeFileSync } from "node:fs";
import { readdir, readFile } from "node:fs/promises";
import path from "node:path";
import { onTestFinished } from "vitest";
import type {
  Loader,
  LoaderOptions,
  PullContext,
} from "../../src/loader/index.js";
import { LoaderError } from "../../src/loader/error.js";
import type { Digest, ModuleSource } from "../../src/common/ports.js";
import type { ScriptedResponse } from "../support/harness/registry/registry-exchange.js";
import {
  type ScriptedRegistry,
  startScriptedRegistry,
} from "../support/harness/registry/scripted-registry.js";
import { createTestLoader, openScope, type TestLoader } from "./loading.js";
import { tempDir } from "../support/harness/workspace.js";
import { sha256 } from "../support/digest.js";

export const WASM = Buffer.from("\0asm\x01\0\0\0 a module");

/** A test fixture that holds one test's registries, loaders and cache directory. */
export interface Rig {
  readonly cacheDir: string;
  registry(
    options?: Parameters<typeof startScriptedRegistry>[0],
  ): Promise<ScriptedRegistry>;
  /** Creates a loader on the shared cache directory. A second loader simulates a restart. */
  loader(options?: Partial<LoaderOptions>): TestLoader;
  /** Creates a directory next to the cache directory and returns its path. */
  directory(name: string): string;
  /** Creates a file next to the cache directory and returns its path. */
  file(name: string, text: string): string;
}

export function createRig(): Rig {
  const dir = tempDir();
  const cacheDir = path.join(dir, "cache");
  mkdirSync(cacheDir);
  const registries: ScriptedRegistry[] = [];
  const loaders: Loader[] = [];
  onTestFinished(async () => {
    await Promise.all(loaders.map((loader) => loader.close()));
    await Promise.all(registries.map((registry) => registry.stop()));
  });
  return {
    cacheDir,
    async registry(options) {
      const registry = await startScriptedRegistry(options);
      registries.push(registry);
      return registry;
    },
    loader(options) {
      const created = createTestLoader({ cacheDir, ...options });
      loaders.push(created.loader);
      return created;
    },
    directory(name) {
      const created = path.join(dir, name);
      mkdirSync(created);
      return created;
    },
    file(name, text) {
      const filePath = path.join(dir, name);
      writeFileSync(filePath, text);
      return filePath;
    },
  };
}

/** The result of a complete pull. */
interface Pulled {
  /** The contents of the module file. */
  readonly bytes: Buffer;
  readonly digest: Digest;
  readonly manifestDigest: Digest | null;
  /** The module manifest, or null if there is none. */
  readonly manifest: string | null;
  readonly description: string;
}

/** Resolves a source, then reads its module file and module manifest. */
export async function pull(
  { loader }: Pick<TestLoader, "loader">,
  source: ModuleSource,
  credentialOf: PullContext["credentialOf"] = () => null,
  scope = openScope(),
): Promise<Pulled> {
  const context = { credentialOf, redirectPolicy: null };
  const found = await loader.resolve(source, context, scope);
  const file = await found.module.locate();
  const manifest = await found.readModuleManifest(scope);
  return {
    bytes: await readFile(file.filePath),
    digest: found.module.digest,
    manifestDigest: found.imageDigest,
    manifest:
      manifest === null ? null : Buffer.from(manifest.bytes).toString("utf8"),
    description: found.module.description,
  };
}

/** Returns the LoaderError of a pull that is expected to fail. */
export async function failureOf(
  pulling: Promise<unknown>,
): Promise<LoaderError> {
  try {
    await pulling;
  } catch (thrown) {
    if (thrown instanceof LoaderError) return thrown;
    throw thrown;
  }
  throw new Error("expected a failure, the pull succeeded");
}

/** A step credential named `regcred` that contains a Docker config with these entries. */
export function regcred(
  auths: Readonly<Record<string, unknown>>,
): PullContext["credentialOf"] {
  const json = Buffer.from(JSON.stringify({ auths }));
  return (name) =>
    name === "regcred" ? new Map([[".dockerconfigjson", json]]) : null;
}

/** Encodes the `auth` field of a Docker config. */
export function auth(username: string, password: string): string {
  return Buffer.from(`${username}:${password}`).toString("base64");
}

/** A 503 whose Retry-After is too long for the loader to retry. */
export const UNAVAILABLE: ScriptedResponse = {
  status: 503,
  headers: { "retry-after": "61" },
};

export function redirectResponse(location: string): ScriptedResponse {
  return { status: 307, headers: { location } };
}

/** Returns the OCI manifest JSON for a module, and adds its blobs to `at` unless that is `null`. */
export function imageOf(wasm: Uint8Array, at: ScriptedRegistry | null): string {
  const layer = (mediaType: string, content: Uint8Array) => {
    at?.addBlob(content);
    return { mediaType, digest: sha256(content), size: content.length };
  };
  return JSON.stringify({
    schemaVersion: 2,
    mediaType: "application/vnd.oci.image.manifest.v1+json",
    config: layer("application/vnd.wasm.config.v0+json", Buffer.from("{}")),
    layers: [layer("application/wasm", wasm)],
  });
}

/**
 * Summarizes a registry's requests by method and kind, such as `GET manifests`, `HEAD blobs` or
 * `GET token`.
 */
export function requestKinds({
  requests,
}: ScriptedRegistry): readonly string[] {
  return requests.map(({ method, path: requestPath }) => {
    const kind = /\/(?<kind>manifests|blobs)\/[^/]+$/u.exec(
      requestPath,
    )?.groups;
    return `${method} ${kind?.["kind"] ?? requestPath.slice(1)}`;
  });
}

/** The contents of all files under `directory`, by relative path. */
export async function filesIn(
  directory: string,
): Promise<ReadonlyMap<string, Buffer>> {
  const entries = await readdir(directory, {
    recursive: true,
    withFileTypes: true,
  });
  const files = entries.filter((entry) => entry.isFile());
  return new Map(
    await Promise.all(
      files.map(async ({ parentPath, name }) => {
        const filePath = path.join(parentPath, name);
        const content = await readFile(filePath);
        return [path.relative(directory, filePath), content] as const;
      }),
    ),
  );
}
