/** The system under test: a server's loader, cache and peer copy, without the engine. */
import { readFileSync } from "node:fs";

import {
  copyFromPeers,
  peerKey,
  startPeerServer,
} from "../../../src/function/peers/index.js";
import {
  createCacheQuota,
  createLoader,
  type Loader,
  LoaderError,
  startSweeper,
} from "../../../src/loader/index.js";
import {
  noMetrics as metrics,
  silentLogger as logger,
} from "../../../src/runtime/noop.js";
import { openScope } from "../loading.js";
import { regcred } from "../pulling.js";
import { trustIn } from "../signatures/signing.js";
import {
  contentOf,
  keyOf,
  loginOf,
  RELEASE_BYTES,
  type Servers,
} from "./servers.js";
import { clock, untilIdle } from "./time.js";
import {
  ACCESS_RECHECK_MS,
  CACHED_RELEASES,
  MAX_TAG_STALENESS_MS,
  needsSignature,
  type Release,
  type Step,
  type World,
} from "./world.js";

/** A download reserves four times its size for the compile, manifests add 3%, and eviction frees 10%. */
export const MAX_CACHE_BYTES = Math.ceil(
  ((CACHED_RELEASES + 4) * RELEASE_BYTES * 1.03) / 0.9,
);
const ARTIFACT_KEY = Buffer.alloc(32, 1);
const HOST = "127.0.0.1";
const NO_COMPILED_CODE = { compatibilityHash: "none", list: async () => [] };

export type Pod = Awaited<ReturnType<typeof startPod>>;

/**
 * Wires the components as src/runtime/create.ts and src/cli/serve do.
 * @param peerPort the replica to copy from
 */
export async function startPod(
  world: World,
  servers: Servers,
  cacheDir: string,
  peerPort?: number,
) {
  const cache = {
    cacheDir,
    maxBytes: MAX_CACHE_BYTES,
    compiledDir: null,
    directories: () => loader.directories(),
    usesSince: (atMs: number) => loader.usesSince(atMs),
  };
  const quota = createCacheQuota(
    cache.maxBytes,
    () => cache,
    clock,
    logger,
    metrics,
  );
  const trust = { current: () => trustIn(keyOf(world.key)) };
  const loader = createLoader(
    {
      cacheDir,
      fileDigestKey: ARTIFACT_KEY,
      mirrors: new Map(
        world.setup.hasMirror ? [[servers.registry, servers.mirror]] : [],
      ),
      tags: { resolveIntervalMs: 0, maxStalenessMs: MAX_TAG_STALENESS_MS },
      accessRecheckIntervalMs: ACCESS_RECHECK_MS,
      maxModuleBytes: RELEASE_BYTES,
      insecureHosts: [],
      registryCas: new Map(),
      tokenServers: new Map(),
      moduleDir: null,
      dockerConfigFile: null,
      env: {},
    },
    { clock, logger, metrics, quota, trust },
  );
  const peerParts = {
    key: peerKey(ARTIFACT_KEY, ""),
    files: NO_COMPILED_CODE,
    downloads: loader.downloadCache(),
    usesSince: cache.usesSince,
    clock,
    logger,
  };
  const peerServer = await startPeerServer({ host: HOST, port: 0 }, peerParts);
  if (peerPort !== undefined)
    await copyFromPeers({
      ...peerParts,
      peers: [{ host: HOST, port: peerPort }],
      lookup: async (address) => [{ address, family: 4 }],
      signal: new AbortController().signal,
      timeoutMs: 30_000,
      metrics,
      quota,
    });
  await peerServer.findInherited();
  const sweeper = startSweeper(cache, clock, logger, metrics);
  await untilIdle();

  return {
    cacheDir,
    directories: cache.directories,
    call: (step: Step) => load(loader, servers, step),
    peerPort: Number(peerServer.address.split(":").at(-1)),
    async stop() {
      await peerServer.close();
      await sweeper.close();
      await loader.close();
      await untilIdle();
    },
  };
}

/** Returns the release whose bytes the engine would get, or the step's error. */
async function load(
  loader: Loader,
  servers: Servers,
  step: Step,
): Promise<Release | LoaderError> {
  const source = servers.sourceOf(step);
  const scope = openScope();
  const context = {
    credentialOf: regcred({ [servers.registry]: loginOf(step.login) }),
    redirectPolicy: null,
    signature: needsSignature(step)
      ? { key: "", location: source.ref.location, trusts: async () => false }
      : null,
  };
  try {
    const found = await loader.resolve(source, context, scope);
    const manifest = Buffer.from((await found.readModuleManifest(scope)).bytes);
    const wasm = readFileSync((await found.module.locate()).filePath);
    const { name } = JSON.parse(manifest.toString());
    const release = step.release.repository.releases.find(
      (each) => each.name === name,
    );
    if (release && contentOf(release).wasm.equals(wasm)) return release;
    throw new Error(`the module does not match the module manifest of ${name}`);
  } catch (thrown) {
    if (thrown instanceof LoaderError) return thrown;
    throw thrown;
  }
}
