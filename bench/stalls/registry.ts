/** The sweep's registry. It forgets each inflated input after its call, because they add up to gigabytes. */
import {
  type Intercept,
  startScriptedRegistry,
} from "../../test/support/harness/registry/scripted-registry.js";
import { basicGuard } from "../../test/support/harness/registry/registry-auth.js";
import { descriptor, digestOf, MANIFEST_TYPE } from "../registry.js";
import type { Json } from "../request.js";

/** The login of the repositories under `private/`. */
export const LOGIN = { username: "bench", password: "bench-password" };

export interface SweepRegistry {
  readonly host: string;
  /** Returns an OCI manifest for the sweep's module, and stores its blobs. */
  imageOf(moduleManifest: Buffer | null): Json;
  /** Returns an OCI manifest with these layers. */
  imageWith(layers: readonly Json[]): Record<string, Json>;
  /** Stores a blob, and returns its descriptor. */
  layer(mediaType: string, bytes: Uint8Array): Json;
  /** Publishes a module without a module manifest, and returns its reference. */
  publishModule(module: Uint8Array): string;
  /** Stores a file, and returns its URL. */
  publishFile(bytes: Uint8Array): string;
  /** Handles every request for the repositories whose names start with `prefix`. */
  script(prefix: string, handler: Intercept): void;
  /** Stores an OCI manifest, and returns its reference. */
  publish(repository: string, manifest: Buffer): string;
  /** Like `publish`, until its next use. */
  publishUntilNext(repository: string, manifest: Buffer): string;
  /** Publishes `imageOf(null)` in a new repository under `signed/`, with this bundle as its only signature. */
  publishSigned(bundle: Buffer): string;
  stop(): Promise<void>;
}

const BUNDLE_TYPE = "application/vnd.dev.sigstore.bundle.v0.3+json";
export const INDEX_TYPE = "application/vnd.oci.image.index.v1+json";

export async function startSweepRegistry(
  module: Uint8Array,
): Promise<SweepRegistry> {
  const registry = await startScriptedRegistry();
  const host = registry.authority;
  /** The latest inflated input, by the end of its path. */
  let latest = new Map<string, { type: string; body: Buffer }>();
  let signedCount = 0;
  const requireLogin = basicGuard(LOGIN);
  registry.intercept((request) => {
    if (request.path.startsWith("/v2/private/")) return requireLogin(request);
    const found = latest.get(request.path.split("/").slice(-2).join("/"));
    if (found === undefined) return "pass";
    return {
      status: 200,
      headers: { "content-type": found.type },
      body: found.body,
    };
  });

  function layer(mediaType: string, bytes: Uint8Array) {
    registry.addBlob(bytes);
    return descriptor(mediaType, bytes);
  }

  const imageWith = (layers: readonly Json[]) => ({
    schemaVersion: 2,
    mediaType: MANIFEST_TYPE,
    config: layer("application/vnd.wasm.config.v0+json", Buffer.from("{}")),
    layers,
    annotations: {
      "org.opencontainers.image.source": "https://example.org/hook",
    },
  });

  function imageOf(moduleManifest: Buffer | null): Json {
    const layers = [layer("application/wasm", module)];
    if (moduleManifest !== null)
      layers.push(
        layer("application/vnd.wasmfn.manifest.v1+json", moduleManifest),
      );
    return imageWith(layers);
  }

  function publish(repository: string, manifest: Buffer): string {
    return `${host}/${repository}@${registry.addManifest(repository, manifest)}`;
  }

  return {
    host,
    imageOf,
    imageWith,
    layer,
    publishModule: (bytes) =>
      publish(
        "team-a/hook",
        json(imageWith([layer("application/wasm", bytes)])),
      ),
    publishFile(bytes) {
      registry.addBlob(bytes);
      return `${registry.url}/v2/files/blobs/${digestOf(bytes)}`;
    },
    script(prefix, handler) {
      registry.intercept((request) =>
        request.path.startsWith(`/v2/${prefix}`) ? handler(request) : "pass",
      );
    },
    publish,
    publishUntilNext(repository, body) {
      const digest = digestOf(body);
      latest = new Map([
        [`manifests/${digest}`, { type: MANIFEST_TYPE, body }],
      ]);
      return `${host}/${repository}@${digest}`;
    },
    publishSigned(bundle) {
      // The server caches a verified signature for its repository.
      const repository = `signed/${++signedCount}`;
      const image = json(imageOf(null));
      const referrer = json({
        ...imageWith([descriptor(BUNDLE_TYPE, bundle)]),
        subject: descriptor(MANIFEST_TYPE, image),
      });
      const index = json({
        schemaVersion: 2,
        mediaType: INDEX_TYPE,
        manifests: [
          { ...descriptor(MANIFEST_TYPE, referrer), artifactType: BUNDLE_TYPE },
        ],
      });
      latest = new Map([
        [`referrers/${digestOf(image)}`, { type: INDEX_TYPE, body: index }],
        [`blobs/${digestOf(bundle)}`, { type: BUNDLE_TYPE, body: bundle }],
      ]);
      publish(repository, referrer);
      return publish(repository, image);
    },
    stop: () => registry.stop(),
  };
}

export function json(value: Json): Buffer {
  return Buffer.from(JSON.stringify(value));
}
