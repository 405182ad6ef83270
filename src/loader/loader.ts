import type {
  CacheQuota,
  Clock,
  Digest,
  FoundModule,
  Logger,
  ModuleManifestBytes,
  Metrics,
  ModuleSource,
  RedirectFence,
  RemoteSource,
  RequestScope,
  SignatureDemand,
  Warning,
} from "../common/ports.js";
import type { Followed } from "../util/watched-file.js";
import { createProofs } from "./cache/access-checks.js";
import { createBlobs } from "./cache/blobs.js";
import { createDownloads } from "./cache/downloads.js";
import { createHttpModules } from "./sources/http.js";
import { type Proxies, readProxies, type Way } from "../util/proxies.js";
import { RESOLVE_BUDGET_MS } from "./limits.js";
import { createModuleManifestBlobs } from "./cache/module-manifest-blobs.js";
import { createModuleManifestFiles } from "./sources/path/module-manifest-file.js";
import { describeSource } from "../common/describe-source.js";
import type { MirrorOptions } from "./sources/mirror-lookup.js";
import { createMirroredModules } from "./sources/mirrors.js";
import { createNetwork } from "./transport/network.js";
import { createCredentials } from "./oci/credentials/credentials.js";
import { credentialPlaces } from "./oci/credentials/docker-config-file.js";
import { createImages } from "./oci/images/images.js";
import { createLayerAccess } from "./oci/images/layer-access.js";
import { createOciModules, type CredentialReader } from "./sources/oci.js";
import { createPackedModules } from "./oci/images/packed-modules.js";
import { createRegistry } from "./oci/registry.js";
import { createTags, type TagOptions } from "./oci/tags.js";
import { createCodeFinder } from "./precompiled/find-code.js";
import type { CodeKey } from "./precompiled/statement.js";
import { createPathSource } from "./sources/path/path.js";
import type { SchemeOptions } from "./reference/registry-scheme.js";
import { createSourceParsers } from "./reference/source-parsers.js";
import { createAccessStore } from "./store/access-store.js";
import { createBlobStore, type BlobStore } from "./store/blob-store.js";
import { createFileDigests } from "./store/file-digests.js";
import { createSignatureStore } from "./store/signature-store.js";
import { createPointerStore } from "./store/pointer-store.js";
import type { SweptDirectory } from "./store/sweep-cache.js";
import { createSignatures } from "./signatures/signatures.js";
import type { Trust } from "./signatures/evidence.js";
import { createUseLog, type DigestUse } from "./cache/use-log.js";
import { startTimer } from "../common/request-scope.js";
import { refuse, namingSource } from "./error.js";

/** What the operator set. Sizes in bytes, times in milliseconds. */
export interface LoaderOptions extends SchemeOptions, MirrorOptions {
  /** Where Path sources lie, a local directory; null = they are refused. */
  readonly moduleDir: string | null;
  readonly maxModuleBytes: number;
  /** Holds `blobs/`, `manifests/`, `refs/`, `access/` and `signatures/`; made when missing. */
  readonly cacheDir: string;
  /**
   * Authenticates what is written down of large files under `moduleDir`, so that a restart need not
   * hash them; empty = whatever lies in the cache directory is trusted. Without one nothing is written down.
   */
  readonly fileDigestKey?: Uint8Array | null;
  readonly tags: TagOptions;
  /** How long a credential's proofs to what is in the cache counts as proved. */
  readonly accessRecheckIntervalMs: number;
  /** How long a registry has to say what a reference leads to; by default as long as a request waits. */
  readonly resolveBudgetMs?: number;
  /** The runtime's own Docker config; null = none. */
  readonly dockerConfigFile: string | null;
  /** Names other files with credentials, and proxies; it is what credential helpers are run with. */
  readonly env: Readonly<Record<string, string | undefined>>;
}

/** The outside world, as far as finding modules needs it. */
export interface LoaderParts {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** What signatures are verified with; null = none is, and then none may be demanded. */
  readonly trust?: Pick<Followed<Trust>, "current"> | null;
  /** The keys whose compiled code is run; null = nobody's, the default. */
  readonly codeKeys?: Pick<Followed<readonly CodeKey[]>, "current"> | null;
  /** Null = the cache may grow without limit between sweeps, the default. */
  readonly quota?: CacheQuota | null;
}

/** What a request brings along for finding its module. */
export interface PullContext {
  /** The data of a step credential; null = the step has none of that name. */
  readonly credentialOf: CredentialReader;
  /** Where redirects may lead; null = the Input's author chose the module, not the XR's. */
  readonly redirectFence: RedirectFence | null;
  /** Null = the module may run unsigned, which is the default. */
  readonly signature?: SignatureDemand | null;
}

/** A module that was found, and what came with it. */
export interface ResolvedModule {
  readonly module: FoundModule;
  /** Of the OCI manifest that names it; null for other sources. */
  readonly imageDigest: Digest | null;
  /** What users should know; null = nothing. */
  readonly warning: Warning | null;
  /**
   * The manifest that came with the module; null = none. Its bytes are shared: nobody may write to
   * them.
   * @throws LoaderError
   */
  readModuleManifest(scope: RequestScope): Promise<ModuleManifestBytes | null>;
}

/** Finds modules and their manifests. */
export interface Loader {
  /**
   * Finds out which module a source names. A pinned one that was here before needs no network.
   * @throws LoaderError; what the context's fence throws
   */
  resolve(
    source: ModuleSource,
    context: PullContext,
    scope: RequestScope,
  ): Promise<ResolvedModule>;
  /** The digests of everything that was used since a time of the monotonic clock. */
  usedSince(atMs: number): Iterable<Digest>;
  /** The same, once for each tenant that used it. */
  usesSince(atMs: number): Iterable<DigestUse>;
  /** Where blobs and manifests lie at the moment. */
  directories(): readonly SweptDirectory[];
  close(): Promise<void>;
}

/**
 * A loader; it opens its caches and asks nobody.
 * @throws LoaderError cache-unwritable when the cache directory cannot be opened
 */
export function createLoader(
  options: LoaderOptions,
  parts: LoaderParts,
): Loader {
  const { cacheDir, fileDigestKey, maxModuleBytes, moduleDir } = options;
  const {
    clock,
    logger,
    metrics,
    codeKeys = null,
    quota = null,
    trust = null,
  } = parts;
  const used = createUseLog(clock);
  const blobStore = createBlobStore(
    { cacheDir, kind: "blobs", onStale: () => metrics.blobLookedUp("stale") },
    clock,
    logger,
  );
  const manifestStore = createBlobStore(
    { cacheDir, kind: "manifests", onStored: (bytes) => quota?.wrote(bytes) },
    clock,
    logger,
  );
  const credentialFiles = credentialPlaces(options).map((at) => at.filePath);
  const proxies = readProxies(options.env);
  sayProxies(proxies, logger);
  const resolveBudgetMs = options.resolveBudgetMs ?? RESOLVE_BUDGET_MS;
  const network = createNetwork(
    { ...options, credentialFiles, proxies, resolveBudgetMs },
    clock,
  );
  const proofs = createProofs(
    createAccessStore(cacheDir, clock, logger),
    options.accessRecheckIntervalMs,
    clock,
  );
  const downloads = createDownloads(quota, used, clock, metrics);
  const blobs = createBlobs(blobStore, downloads, clock, logger, metrics);
  const manifests = createModuleManifestBlobs(
    manifestStore,
    resolveBudgetMs,
    clock,
    logger,
  );

  const registry = createRegistry(network.authorizer, network.isPlainHttp);
  const packed = createPackedModules(
    blobStore,
    blobs,
    downloads,
    maxModuleBytes,
    clock,
  );
  const images = createImages({
    registry,
    proofs,
    manifests: manifestStore,
    packed,
    budgetMs: resolveBudgetMs,
    clock,
    logger,
  });
  const ociParts = {
    images,
    credentials: createCredentials({ ...options, clock, logger }),
    layers: createLayerAccess(registry, proofs, resolveBudgetMs, clock),
    code:
      codeKeys && createCodeFinder(registry, () => codeKeys.current(), clock),
    signatures:
      trust &&
      createSignatures({
        trust,
        registry,
        store: createSignatureStore(cacheDir, clock, logger),
        clock,
        logger,
      }),
    blobs,
    packed,
    manifests,
    maxModuleBytes,
    used,
  };
  const tagsParts = {
    registry,
    images,
    packed,
    proofs,
    pointers: createPointerStore(cacheDir, clock, logger),
    budgetMs: resolveBudgetMs,
    clock,
    logger,
    metrics,
  };
  const freshTags = { ...options.tags, usesEarlier: false };
  const inRegistries = createMirroredModules(options, {
    modules: createOciModules({
      ...ociParts,
      tags: createTags(options.tags, tagsParts),
    }),
    freshModules: createOciModules({
      ...ociParts,
      tags: createTags(freshTags, tagsParts),
    }),
    isPlainHttp: network.isPlainHttp,
    clock,
    logger,
  });
  const parsers = createSourceParsers(options);
  const onServers = createHttpModules({
    send: network.send,
    proofs,
    blobs,
    manifests,
    parseUrl: (text) => parsers.parseHttpUrl(text),
    maxModuleBytes,
  });
  const files = createPathSource(
    {
      moduleDir,
      maxBytes: maxModuleBytes,
      subject: "module Path",
      onHashed: (seconds) => {
        metrics.moduleFetched("path", seconds);
      },
      ...(fileDigestKey && {
        written: createFileDigests(cacheDir, fileDigestKey, logger),
      }),
    },
    clock,
  );
  const manifestFiles = createModuleManifestFiles(moduleDir, clock);

  /** On the way of most requests, which have nothing to wait for and need no timer. */
  async function findFile(
    { path, manifestPath }: Extract<ModuleSource, { type: "Path" }>,
    scope: RequestScope,
  ): Promise<ResolvedModule> {
    const file =
      files.recall(path) ??
      (await inTime(files.resolve(path, scope), scope, clock));
    return {
      module: { locate: () => Promise.resolve(file), ...file },
      imageDigest: null,
      warning: null,
      readModuleManifest: (asking) =>
        manifestPath === null
          ? NO_MANIFEST
          : inTime(manifestFiles.read(manifestPath, asking), asking, clock),
    };
  }

  async function findRemote(
    source: RemoteSource,
    { credentialOf, redirectFence, signature = null }: PullContext,
    scope: RequestScope,
  ): Promise<ResolvedModule> {
    switch (source.type) {
      case "OCI":
        return await inRegistries.resolve(
          source,
          { credentialOf, signature },
          scope,
        );
      case "HTTP": {
        const description = describeSource(source);
        const found = await onServers.resolve(
          source,
          redirectFence,
          description,
          scope,
        );
        if (source.manifest !== null)
          used.used(source.manifest.digest, scope.demand?.tenant);
        return { ...found, imageDigest: null, warning: null };
      }
    }
  }

  /** Its refusals name the module; those about a file do anyway. */
  async function findNamed(
    source: RemoteSource,
    context: PullContext,
    scope: RequestScope,
  ): Promise<ResolvedModule> {
    const name = describeSource(source);
    const found = await namingSource(name, () =>
      inTime(findRemote(source, context, scope), scope, clock),
    );
    const { location } = source.type === "OCI" ? source.ref : source.url;
    return {
      ...found,
      module: { ...found.module, repository: location },
      readModuleManifest: (asking) =>
        namingSource(name, () =>
          inTime(found.readModuleManifest(asking), asking, clock),
        ),
    };
  }

  return {
    async resolve(source, context, scope) {
      const found =
        source.type === "Path"
          ? await findFile(source, scope)
          : await findNamed(source, context, scope);
      used.used(found.module.digest, scope.demand?.tenant);
      return found;
    },
    usedSince: (atMs) => used.since(atMs),
    usesSince: (atMs) => used.usesSince(atMs),
    directories: () => [
      ...placesOf("blob", blobStore),
      ...placesOf("manifest", manifestStore),
    ],
    async close() {
      await network.close();
      await blobStore.close();
      await manifestStore.close();
    },
  };
}

/** Once, at the start; a proxy's password is not in its name. */
function sayProxies(
  { forHttps, forHttp, noProxy }: Proxies,
  logger: Logger,
): void {
  const nameOf = (way: Way) => (way.kind === "proxy" ? way.proxy.name : null);
  const https = nameOf(forHttps);
  const http = nameOf(forHttp);
  if (https !== null || http !== null)
    logger.info(
      { https, http, noProxy },
      "registries and web servers are asked through a proxy",
    );
  for (const way of [forHttps, forHttp])
    if (way.kind === "unusable")
      logger.warn(
        { variable: way.variable },
        "a variable names no proxy that can be used",
      );
}

const NO_MANIFEST = Promise.resolve(null);

/** After the deadline: whoever can say what he waits for has done so by then. */
const SPEAK_MS = 20;

/**
 * What the work brings, unless the deadline passes without a word of it: nobody watches the clock for
 * who waits for a file.
 * @throws LoaderError still-resolving; what the work throws
 */
function inTime<T>(
  work: Promise<T>,
  { deadlineAtMs }: RequestScope,
  clock: Clock,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const leftMs = deadlineAtMs - clock.monotonicMs();
    const stopTimer = startTimer(leftMs + SPEAK_MS, () => {
      const message =
        "the request's deadline passed while reading files: check that the --cache-dir volume is responding";
      reject(refuse("still-resolving", message));
    });
    work.then(resolve, reject).finally(stopTimer);
  });
}

function placesOf(kind: string, store: BlobStore): readonly SweptDirectory[] {
  return store.directories().map((directory) => ({ kind, directory }));
}
