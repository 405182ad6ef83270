import type {
  CacheQuota,
  Clock,
  Digest,
  ModuleHandle,
  Logger,
  ModuleManifestBytes,
  Metrics,
  ModuleSource,
  RedirectPolicy,
  RemoteSource,
  RequestScope,
  SignatureRequirement,
  Warning,
} from "../common/ports.js";
import type { WatchedValue } from "../util/watched-file.js";
import { createAccessProofs } from "./cache/access-checks.js";
import { createBlobs } from "./cache/blobs.js";
import { createDownloads } from "./cache/downloads.js";
import { createHttpModules } from "./sources/http.js";
import { type Proxies, readProxies, type ProxyRoute } from "../util/proxies.js";
import {
  COMMAND_BUDGET_MS,
  RESOLVE_BUDGET_MS,
  type Timeouts,
} from "./limits.js";
import { createModuleManifestBlobs } from "./cache/module-manifest-blobs.js";
import { createModuleManifestFiles } from "./sources/path/module-manifest-file.js";
import { describeSource } from "../common/describe-source.js";
import type { MirrorOptions } from "./sources/mirror-lookup.js";
import { createMirroredModules } from "./sources/mirrors.js";
import type { Circuits } from "./transport/circuit-breaker.js";
import { createNetwork } from "./transport/network.js";
import { createCredentials } from "./oci/credentials/credentials.js";
import { credentialFileLocations } from "./oci/credentials/docker-config-file.js";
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
import { createBlobStore } from "./store/blob-store.js";
import {
  withoutStoredAccess,
  withoutStoredSignatures,
} from "./store/bypass.js";
import {
  createDownloadCache,
  type DownloadCache,
} from "./store/download-cache.js";
import { createManifestStore } from "./store/manifest-store.js";
import { createFileDigests } from "./store/file-digests.js";
import {
  createSignatureStore,
  type SignatureStore,
} from "./store/signature-store.js";
import { createPointerStore } from "./store/pointer-store.js";
import type { SweptDirectory } from "./store/sweep-cache.js";
import { createKeylessVerifier } from "./signatures/keyless-verifier.js";
import { createSignatures } from "./signatures/signatures.js";
import type { Trust } from "./signatures/evidence.js";
import { createUseLog, type DigestUse } from "./cache/use-log.js";
import { startTimer } from "../common/request-scope.js";
import { refuse, withModulePrefix } from "./error.js";

/** The operator's settings. Sizes are in bytes and times in milliseconds. */
export interface LoaderOptions extends SchemeOptions, MirrorOptions {
  /** The local directory for Path sources. If null, Path sources are refused. */
  readonly moduleDir: string | null;
  readonly maxModuleBytes: number;
  /** Contains `blobs/`, `manifests/`, `refs/`, `access/` and `signatures/`. Created if missing. */
  readonly cacheDir: string;
  /**
   * HMAC key for the stored digests of large files under `moduleDir`. Storing them avoids rehashing
   * the files after a restart. An empty key means that the cache directory is trusted. Without a
   * key, no digests are stored. The salt of a new access store is derived from this key too.
   */
  readonly fileDigestKey?: Uint8Array | null;
  /** Pulls each module and its signature once, whatever is cached, as a pod with an empty cache does. */
  readonly bypassesCache?: boolean;
  readonly tags: TagOptions;
  /** How long a credential's access to cached content stays valid before it is checked again. */
  readonly accessRecheckIntervalMs: number;
  /** Replaces both {@link Timeouts} for resolving a reference at a registry. */
  readonly resolveBudgetMs?: number;
  /** Path of the runtime's own Docker config, or null. */
  readonly dockerConfigFile: string | null;
  /**
   * Environment variables, used to locate other credential files and configure proxies, and passed
   * to credential helpers.
   */
  readonly env: Readonly<Record<string, string | undefined>>;
}

/** The loader's dependencies. */
export interface LoaderDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /**
   * Keys and trusted root for signature verification. If null, requests must not require a
   * signature.
   */
  readonly trust?: Pick<WatchedValue<Trust>, "current"> | null;
  /**
   * Public keys trusted for precompiled code. If null (the default), precompiled code is not used.
   */
  readonly codeKeys?: Pick<WatchedValue<readonly CodeKey[]>, "current"> | null;
  /** If null (the default), the cache can grow without limit between sweeps. */
  readonly quota?: CacheQuota | null;
  /** The state of the circuit breaker, if another loader shares it. */
  readonly circuits?: Circuits;
}

/** Per-request credentials and policy for resolving a module. */
export interface PullContext {
  /** Returns a step credential's data, or null if the step has no credential of that name. */
  readonly credentialOf: CredentialReader;
  /** Restricts redirect targets. Null if the Input, rather than the XR, chose the module. */
  readonly redirectPolicy: RedirectPolicy | null;
  /** If null (the default), the module may run unsigned. */
  readonly signature?: SignatureRequirement | null;
}

/** A resolved module and its metadata. */
export interface ResolvedModule {
  readonly module: ModuleHandle;
  /** The digest of the module's OCI manifest; null for other source types. */
  readonly imageDigest: Digest | null;
  /** A warning to show to users, or null. */
  readonly warning: Warning | null;
  /**
   * Returns the module manifest, or null if there is none. The bytes are shared and must not be
   * modified.
   * @throws LoaderError
   */
  readModuleManifest(scope: RequestScope): Promise<ModuleManifestBytes | null>;
}

/** Resolves sources to modules and module manifests. */
export interface Loader {
  /**
   * Resolves a source to a module. A pinned module that is already cached needs no network access.
   * @throws LoaderError, or any error from the context's redirect policy
   */
  resolve(
    source: ModuleSource,
    context: PullContext,
    scope: RequestScope,
  ): Promise<ResolvedModule>;
  /** Each tenant's last use of each digest, since `atMs` on the monotonic clock. */
  usesSince(atMs: number): Iterable<DigestUse>;
  /** The directories of blobs and manifests to sweep. A temporary fallback has its own limit. */
  directories(): readonly SweptDirectory[];
  /** @throws LoaderError cache-unwritable */
  downloadCache(): DownloadCache;
  close(): Promise<void>;
}

/**
 * Creates a loader and opens its caches. Sends no requests.
 * @throws LoaderError cache-unwritable if the cache directory cannot be opened
 */
export function createLoader(
  options: LoaderOptions,
  parts: LoaderDeps,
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
    { cacheDir, onStale: () => metrics.blobLookedUp("stale") },
    clock,
    logger,
  );
  const manifestStore = createManifestStore(cacheDir, clock, logger, (bytes) =>
    quota?.wrote(bytes),
  );
  const credentialFiles = credentialFileLocations(options).map(
    (at) => at.filePath,
  );
  const proxies = readProxies(options.env);
  logProxies(proxies, logger);
  const timeouts: Timeouts = {
    budgetMs: options.resolveBudgetMs ?? RESOLVE_BUDGET_MS,
    coldBudgetMs: options.resolveBudgetMs ?? COMMAND_BUDGET_MS,
  };
  const network = createNetwork(
    { ...options, credentialFiles, proxies, timeouts },
    clock,
    parts.circuits,
  );
  const accessStore = createAccessStore(cacheDir, clock, logger, fileDigestKey);
  const pointers = createPointerStore(cacheDir, clock, logger);
  let signatureStore: SignatureStore | undefined;
  const openSignatureStore = (): SignatureStore =>
    (signatureStore ??= createSignatureStore(cacheDir, clock, logger));
  const proofs = createAccessProofs(
    options.bypassesCache ? withoutStoredAccess(accessStore) : accessStore,
    options.accessRecheckIntervalMs,
    clock,
  );
  const downloads = createDownloads(quota, used, clock, metrics);
  const blobs = createBlobs(blobStore, downloads, clock, logger, metrics);
  const manifests = createModuleManifestBlobs(manifestStore, timeouts, clock);

  const registry = createRegistry(
    network.authorizer,
    network.isPlainHttp,
    network.sendWithRedirects,
  );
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
    timeouts,
    clock,
    logger,
    metrics,
  });
  const keyless = createKeylessVerifier(clock);
  const ociParts = {
    images,
    credentials: createCredentials({
      ...options,
      clock,
      logger,
      onReload: (result) => metrics.trustReloaded("registry-logins", result),
    }),
    logger,
    layers: createLayerAccess(registry, proofs, timeouts, clock),
    code:
      codeKeys && createCodeFinder(registry, () => codeKeys.current(), clock),
    signatures:
      trust &&
      createSignatures({
        trust,
        keyless,
        registry,
        store: options.bypassesCache
          ? withoutStoredSignatures(openSignatureStore())
          : openSignatureStore(),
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
    pointers,
    timeouts,
    clock,
    logger,
    metrics,
  };
  const ociModules = createMirroredModules(options, {
    modules: createOciModules({
      ...ociParts,
      tags: createTags(options.tags, tagsParts),
    }),
    isPlainHttp: network.isPlainHttp,
    clock,
    logger,
  });
  const parsers = createSourceParsers(options);
  const httpModules = createHttpModules({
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
        digestStore: createFileDigests(cacheDir, fileDigestKey, logger),
      }),
    },
    clock,
  );
  const manifestFiles = createModuleManifestFiles(moduleDir, clock);

  /** Hot path: most requests hit the path cache and need no deadline timer. */
  async function resolvePath(
    { path, manifestPath }: Extract<ModuleSource, { type: "Path" }>,
    scope: RequestScope,
  ): Promise<ResolvedModule> {
    used.usedRepository("");
    const file =
      files.getCached(path) ??
      (await withDeadline(files.resolve(path, scope), scope, clock));
    return {
      module: { locate: () => Promise.resolve(file), ...file },
      imageDigest: null,
      warning: null,
      readModuleManifest: (readScope) =>
        manifestPath === null
          ? NO_MANIFEST
          : withDeadline(
              manifestFiles.read(manifestPath, readScope),
              readScope,
              clock,
            ),
    };
  }

  async function resolveRemote(
    source: RemoteSource,
    { credentialOf, redirectPolicy, signature = null }: PullContext,
    scope: RequestScope,
  ): Promise<ResolvedModule> {
    switch (source.type) {
      case "OCI":
        return await ociModules.resolve(
          source,
          { credentialOf, signature },
          scope,
        );
      case "HTTP": {
        const description = describeSource(source);
        const found = await httpModules.resolve(
          source,
          redirectPolicy,
          description,
          scope,
        );
        if (source.manifest !== null)
          used.used(source.manifest.digest, scope.demand?.tenant);
        return { ...found, imageDigest: null, warning: null };
      }
    }
  }

  /**
   * Resolves a remote source and prefixes errors with its description. Errors for Path sources
   * already include the description.
   */
  async function resolveRemoteWithPrefix(
    source: RemoteSource,
    context: PullContext,
    scope: RequestScope,
  ): Promise<ResolvedModule> {
    const name = describeSource(source);
    const { location } = source.type === "OCI" ? source.ref : source.url;
    // Before the download, which may evict files.
    used.usedRepository(location);
    const found = await withModulePrefix(name, () =>
      withDeadline(resolveRemote(source, context, scope), scope, clock),
    );
    return {
      ...found,
      module: { ...found.module, repository: location },
      readModuleManifest: (readScope) =>
        withModulePrefix(name, () =>
          withDeadline(found.readModuleManifest(readScope), readScope, clock),
        ),
    };
  }

  return {
    async resolve(source, context, scope) {
      const found =
        source.type === "Path"
          ? await resolvePath(source, scope)
          : await resolveRemoteWithPrefix(source, context, scope);
      used.used(found.module.digest, scope.demand?.tenant);
      return found;
    },
    usesSince: (atMs) => used.usesSince(atMs),
    directories: () => [
      { kind: "blob", directory: blobStore.directory },
      { kind: "manifest", directory: manifestStore.records.directory },
    ],
    downloadCache: () =>
      createDownloadCache(cacheDir, () => blobStore.directories(), {
        access: accessStore.records,
        refs: pointers.records,
        signatures: openSignatureStore().records,
        manifests: manifestStore.records,
      }),
    async close() {
      await network.close();
      await keyless.close();
      await blobStore.close();
      for (const store of [
        manifestStore,
        accessStore,
        pointers,
        signatureStore,
      ])
        await store?.records.flush();
    },
  };
}

/** Logs the proxy configuration at startup. The logged proxy addresses contain no password. */
function logProxies(
  { forHttps, forHttp, noProxy }: Proxies,
  logger: Logger,
): void {
  const nameOf = (route: ProxyRoute) =>
    route.kind === "proxy" ? route.proxy.name : null;
  const https = nameOf(forHttps);
  const http = nameOf(forHttp);
  if (https !== null || http !== null)
    logger.info(
      { https, http, noProxy },
      "using a proxy for registries and web servers",
    );
  for (const route of [forHttps, forHttp])
    if (route.kind === "unusable")
      logger.warn(
        { variable: route.variable },
        "invalid proxy URL in environment variable",
      );
}

const NO_MANIFEST = Promise.resolve(null);

/**
 * Grace period after the deadline, so that inner operations can report a more specific timeout
 * first.
 */
const DEADLINE_GRACE_MS = 20;

/**
 * Rejects if `work` is still pending after the deadline. File operations have no timeout of their
 * own.
 * @throws LoaderError still-resolving, or any error from `work`
 */
function withDeadline<T>(
  work: Promise<T>,
  { deadlineAtMs }: RequestScope,
  clock: Clock,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const leftMs = deadlineAtMs - clock.monotonicMs();
    const stopTimer = startTimer(leftMs + DEADLINE_GRACE_MS, () => {
      const message =
        "the request's deadline passed while reading files: check that the --cache-dir volume is responding";
      // After an event loop stall, Node.js may run this timer before one that was due earlier.
      setImmediate(reject, refuse("still-resolving", message));
    });
    work.then(resolve, reject).finally(stopTimer);
  });
}
