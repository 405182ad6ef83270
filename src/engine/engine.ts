import { randomBytes } from "node:crypto";

import { errorText } from "../common/errors.js";
import type {
  CacheQuota,
  Clock,
  Digest,
  FoundModule,
  Logger,
  Metrics,
  RequestHashes,
  RequestScope,
} from "../common/ports.js";
import { type ArtifactFiles, createArtifactFiles } from "./artifact-files.js";
import { openArtifactStore, whyUntrusted } from "./artifact-store.js";
import { createCompiler } from "./compiler.js";
import { EngineError } from "./error.js";
import {
  createCompiledModules,
  type QuickCodeOnDisk,
} from "./compiled-modules.js";
import { createIncrementalCache } from "./incremental-cache.js";
import { createMemoryRelease } from "./memory-release.js";
import { createModuleStore, type StoredLease } from "./module-store.js";
import {
  loadAddon,
  type EngineSettings,
  type NativeAddon,
  type NativeEngine,
  type NativeModule,
} from "./native.js";
import { returnMemory } from "./process.js";
import { createPublishedModules } from "./published-code.js";
import { createNativeRuns, type NativeRuns } from "./native-runs.js";
import { MemoryTiers } from "./memory-tiers.js";
import { run, type BoundedRunRequest, type RunRequest } from "./run.js";
import { createSlots, createTurnEnd } from "./slots.js";
import { createSnapshots } from "./snapshots.js";

/** Runs at once where the operator set no bound; also the size of the pool. */
const DEFAULT_CONCURRENT_RUNS = 256;
const MIN_TENANT_RUNS = 4;
const SMALL_LIMIT_BYTES = 128 * 1024 * 1024;
const ARTIFACT_KEY_BYTES = 32;
/** Cancelled runs end within a tick; a bulk instruction may take longer. */
const CLOSE_WAIT_MS = 2_000;
/** Hashing this much blocks the event loop for about a millisecond. */
const MAX_INLINE_HASH_BYTES = 384 * 1024;

/** What the operator set. Sizes in bytes, times in milliseconds. */
export interface EngineOptions {
  /** Holds `compiled/`; created with mode 0700 when missing. */
  readonly cacheDir: string;
  /** Key for the artifacts' HMAC; `null` = a random one for this process. */
  readonly artifactKey: Uint8Array | null;
  /** Trust artifacts of earlier processes without the key, when nobody else could have put them there. */
  readonly trustCacheDir: boolean;
  /** Threads that run guests, at least 1. */
  readonly engineWorkers: number;
  /** Ceiling of `limits.memory`, and the size of a pooled memory. */
  readonly memoryLimitBytes: number;
  readonly stackLimitBytes: number;
  readonly maxResponseBytes: number;
  /** 0 = unbounded (the pool's size still holds). */
  readonly maxConcurrentRuns: number;
  /** 0 = unbounded. */
  readonly maxTotalRunMemoryBytes: number;
  /** Whether a compiled module stays in memory when nothing runs it. */
  readonly keepsIdleModules: boolean;
  /** Compiled modules kept in memory; 0 = unbounded. */
  readonly maxCachedModules: number;
  /** The size of their code; 0 = unbounded, the default. */
  readonly maxCachedCodeBytes?: number;
  /** What the compiles of large modules may use together; 0 = unbounded, the default. */
  readonly maxTotalCompileMemoryBytes?: number;
  /** Whether a snapshot is abandoned, and taken later, when a compile would wait for it. Default false. */
  readonly preemptsSnapshots?: boolean;
  /** Null = compiled code may fill the cache between sweeps, the default. */
  readonly quota?: CacheQuota | null;
  /** Large modules compiled at once, at least 1. Small ones have a lane of their own. */
  readonly maxConcurrentCompiles: number;
  /** Ceiling of `limits.timeout`. */
  readonly timeoutLimitMs: number;
  /** Whether modules that take long to start are kept as they are then, if they stay in memory. */
  readonly snapshots: boolean;
  /** Whether large modules are compiled quickly first, by a compiler that is less well tried. */
  readonly fastFirstCompile: boolean;
  /** Whether large modules reuse the compiled code of earlier versions from their repository. Default false. */
  readonly incrementalCompile?: boolean;
  /**
   * What such code is good for that lies in `compiled/`; by default nobody looks for any, and none is left
   * there.
   */
  readonly quickCodeOnDisk?: QuickCodeOnDisk;
  /** The fingerprints of the keys whose compiled code is run; null = nobody else's is, the default. */
  readonly trustedCodeKeys?: (() => ReadonlySet<string>) | null;
}

const NO_KEYS: ReadonlySet<string> = new Set();

/** A compiled module held in memory until released. */
export interface ModuleLease {
  readonly digest: Digest;
  /** As in {@link FoundModule.description}. */
  readonly description: string;
  /** 1 = WASI preview 1 core module, 2 = component. */
  readonly abi: 1 | 2;
  /** Idempotent. */
  release(): void;
}

/** The sandbox. */
export interface Engine {
  /**
   * Loads a module: memory, then artifact on disk, then compile. One load per digest at a time; it
   * goes on when the caller's deadline passes.
   * @param maySnapshot whether its runs may begin with a snapshot; default true
   * @throws EngineError module-invalid, module-changed, compile-failed, still-compiling,
   *   load-failed, run-cancelled
   */
  load(
    module: FoundModule,
    scope: RequestScope,
    maySnapshot?: boolean,
  ): Promise<ModuleLease>;
  /**
   * Runs a module once in a fresh instance and returns its RunFunctionResponse bytes, which have
   * been checked to be one.
   * @throws EngineError slot-wait, run-*, response-invalid, engine-fault
   */
  run(
    lease: ModuleLease,
    request: RunRequest,
    scope: RequestScope,
  ): Promise<Uint8Array>;
  /**
   * Hashes RunFunctionRequest bytes together with `context`. Null if they are malformed, nested too
   * deeply or have a duplicate map key.
   */
  hashRequest(
    bytes: Uint8Array,
    context: string,
  ): Promise<RequestHashes | null>;
  /**
   * Why a server would run this request without the Go module's snapshot. Null if it would use one, or
   * the module is not Go. It starts the module twice, outside the bounds on concurrent runs.
   */
  whyNoSnapshot(
    lease: ModuleLease,
    request: Pick<RunRequest, "env" | "privateTmp">,
  ): Promise<string | null>;
  /** Resolves when the modules that were loaded have their snapshots, or are known to have none. */
  snapshotsSettled(): Promise<void>;
  /** Where artifacts are written to, absolute. */
  readonly compiledDir: string;
  readonly artifactFiles: ArtifactFiles;
  /** Whether those of earlier processes need no key: the operator says so, and nothing speaks against it. */
  readonly trustsCacheDir: boolean;
  /**
   * To be called at the start, and when other keys count than before: what came by those that do not is
   * dropped. Not where other processes keep theirs.
   */
  forgetUntrustedCode(): Promise<void>;
  /** Cancels what runs, ends the compiler, frees every module. */
  close(): Promise<void>;
}

/** Of the code for other machines that this one runs, too. */
function compatibilityHashesOf(
  addon: NativeAddon,
  stackLimitBytes: number,
): readonly string[] {
  return addon
    .publishedCode(stackLimitBytes)
    .filter(({ runsHere }) => runsHere)
    .map(({ compatibilityHash }) => compatibilityHash);
}

/**
 * Starts the sandbox.
 * @throws EngineError load-failed when the cache directory cannot be used, engine-fault when the
 *   addon cannot be loaded or has no threads or memory
 */
export function createEngine(
  options: EngineOptions,
  clock: Clock,
  logger: Logger,
  metrics: Metrics,
): Engine {
  const addon = loadAddon();
  const maxConcurrentRuns =
    options.maxConcurrentRuns || DEFAULT_CONCURRENT_RUNS;
  const runs = createNativeRuns((thrown) => {
    logger.error({ err: thrown }, "cannot settle a run");
  });
  const memoryRelease = createMemoryRelease(() => {
    // A busy process collects garbage by itself, and a full collection would delay its requests.
    if (slots.running === 0) returnMemory();
    else addon.trimMemory();
  });
  const { cacheDir, quickCodeOnDisk = null, trustCacheDir } = options;
  const distrust = trustCacheDir ? whyUntrusted(cacheDir) : null;
  const trustsCacheDir = trustCacheDir && distrust === null;
  if (distrust !== null && options.artifactKey === null)
    logger.warn(
      { directory: cacheDir, reason: distrust },
      "--trust-cache-dir does not apply, each start compiles again: set --artifact-key-file, or give --cache-dir a directory below this one",
    );
  const artifactKey = options.artifactKey ?? randomBytes(ARTIFACT_KEY_BYTES);
  const native = startNative(
    addon,
    {
      engineWorkers: options.engineWorkers,
      stackLimitBytes: options.stackLimitBytes,
      memoryLimitBytes: options.memoryLimitBytes,
      poolSlots: maxConcurrentRuns,
      quickCompiles: options.fastFirstCompile || quickCodeOnDisk !== null,
      artifactKey,
      trustCacheDir: trustsCacheDir,
      maxResponseBytes: options.maxResponseBytes,
    },
    {
      ask: runs.ask,
      done(id, response, report) {
        runs.done(id, response, report);
        memoryRelease.runEnded(report?.peakHostBytes ?? 0);
      },
    },
  );
  if (!native.pooled)
    logger.warn({}, "cannot reserve the memory pool, every run is on-demand");
  const artifacts = openArtifactStore(
    cacheDir,
    native.compatibilityHash,
    trustCacheDir,
    clock,
    logger,
  );
  const store = createModuleStore(
    {
      keepsIdle: options.keepsIdleModules,
      maxModules: options.maxCachedModules,
      maxBytes: options.maxCachedCodeBytes ?? 0,
    },
    clock,
  );
  const compiler = createCompiler(options, clock, logger, metrics);
  const parts = { native, store, artifacts, compiler, clock, logger, metrics };
  const published = createPublishedModules({
    ...parts,
    trustedKeys: options.trustedCodeKeys ?? (() => NO_KEYS),
    compatibilityHashes: options.trustedCodeKeys
      ? compatibilityHashesOf(addon, options.stackLimitBytes)
      : [],
  });
  const snapshots =
    options.snapshots && options.keepsIdleModules
      ? createSnapshots(parts)
      : null;
  const compiledModules = createCompiledModules({
    ...parts,
    published: options.trustedCodeKeys ? published : null,
    snapshots,
    incremental:
      options.incrementalCompile === true
        ? createIncrementalCache({
            artifacts,
            artifactKey,
            compatibilityHash: native.compatibilityHash,
            clock,
            logger,
          })
        : null,
    awaitsSnapshots: trustsCacheDir,
    fastFirstCompile: options.fastFirstCompile,
    quickCodeOnDisk,
  });
  const slots = createSlots(
    {
      maxConcurrentRuns,
      maxTotalRunMemoryBytes: options.maxTotalRunMemoryBytes,
      maxRunMemoryBytes: options.memoryLimitBytes,
      maxTenantRuns: Math.max(MIN_TENANT_RUNS, options.engineWorkers),
    },
    clock,
    metrics,
  );
  const egressAllowanceBytes = addon.egressAllowanceBytes();
  const turnEnd = createTurnEnd();
  const tiers = new MemoryTiers(clock);
  let closed = false;

  async function runInSlot(
    lease: EngineLease,
    bounded: BoundedRunRequest,
    scope: RequestScope,
  ): Promise<Uint8Array> {
    const { limits } = bounded;
    const askedAtMs = clock.monotonicMs();
    const release = await slots.acquire(
      {
        module: lease.digest,
        hasEgress: bounded.egress !== null,
        stepKey: bounded.stepKey,
        stepConcurrency: limits.concurrency,
        memoryBytes: reservedBytes(bounded, egressAllowanceBytes),
      },
      scope,
    );
    bounded.progress?.started();
    await turnEnd();
    if (closed) {
      release();
      throw new EngineError(
        "run-cancelled",
        `module ${lease.description}: the runtime is shutting down`,
      );
    }
    const startedAtMs = clock.monotonicMs();
    try {
      return await run(
        { native, runs, clock, metrics },
        lease.module,
        lease.description,
        bounded,
        scope,
        // The slot stays taken until the sandbox is done, even when the caller was told.
        release,
      );
    } finally {
      // Not in the request's own logger, where a module's lines go. Few ask for this one, and its
      // fields take a tenth of a small request's time.
      logger
        .child(() => scope.logFields)
        .debug(
          {
            digest: lease.digest,
            module: lease.description,
            waitMs: Math.round(startedAtMs - askedAtMs),
            runMs: Math.round(clock.monotonicMs() - startedAtMs),
          },
          "run ended",
        );
    }
  }

  return {
    get compiledDir() {
      return artifacts.directory;
    },
    artifactFiles: createArtifactFiles(native, artifacts),
    trustsCacheDir,
    snapshotsSettled: async () => await snapshots?.settled(),
    forgetUntrustedCode: () => published.forgetUntrusted(),

    // A closed engine has no threads, and its run reports the shutdown.
    hashRequest: async (bytes, context) =>
      closed || bytes.length <= MAX_INLINE_HASH_BYTES
        ? native.hashRequest(bytes, context)
        : await native.hashRequestAsync(bytes, context),

    async load(module, scope, maySnapshot = true) {
      const stored = await compiledModules.load(module, scope, maySnapshot);
      return new EngineLease(native, module, stored, maySnapshot);
    },

    async whyNoSnapshot(given, { env, privateTmp }) {
      const { module, maySnapshot } = ownLease(given, native);
      if (!module.isGo) return null;
      if (!maySnapshot) return "its manifest sets `snapshot: off`";
      const { timeoutLimitMs, memoryLimitBytes } = options;
      const hasEnvOrTmp = env.length > 0 || privateTmp;
      return await native.whyNoSnapshot(
        module,
        timeoutLimitMs,
        memoryLimitBytes,
        hasEnvOrTmp,
      );
    },

    async run(given, request, scope) {
      const lease = ownLease(given, native);
      const bounded: BoundedRunRequest = {
        ...boundedBy(options.maxTotalRunMemoryBytes, request),
        maySnapshot: lease.maySnapshot,
      };
      const tenant = scope.demand?.tenant ?? null;
      if (tenant === null || options.maxTotalRunMemoryBytes === 0)
        return await runInSlot(lease, bounded, scope);
      return await tiers.run(tenant, lease.digest, bounded, (attempt) =>
        runInSlot(lease, attempt, scope),
      );
    },

    async close() {
      closed = true;
      slots.close();
      compiler.close();
      await runs.cancelAll(native, CLOSE_WAIT_MS);
      memoryRelease.close();
      store.close();
      native.close();
      artifacts.close();
    },
  };
}

/** A lease that knows its compiled module, which is nobody else's business. */
class EngineLease implements ModuleLease {
  readonly digest: Digest;
  readonly description: string;
  /** Whose module it is: no other sandbox can run it. */
  readonly native: NativeEngine;
  readonly maySnapshot: boolean;
  readonly #stored: StoredLease;

  constructor(
    native: NativeEngine,
    module: FoundModule,
    stored: StoredLease,
    maySnapshot: boolean,
  ) {
    this.native = native;
    this.maySnapshot = maySnapshot;
    this.digest = module.digest;
    this.description = module.description;
    this.#stored = stored;
  }

  get abi(): 1 | 2 {
    return this.#stored.module.abi === 1 ? 1 : 2;
  }

  get module(): NativeModule {
    return this.#stored.module;
  }

  release(): void {
    this.#stored.release();
  }
}

/** @throws EngineError engine-fault */
function ownLease(lease: ModuleLease, native: NativeEngine): EngineLease {
  if (lease instanceof EngineLease && lease.native === native) return lease;
  throw new EngineError(
    "engine-fault",
    "the module is not a lease of this engine",
  );
}

/** No run alone may hold more than all runs together. */
function boundedBy(
  maxTotalRunMemoryBytes: number,
  request: RunRequest,
): Omit<BoundedRunRequest, "maySnapshot"> {
  const { limits } = request;
  if (
    maxTotalRunMemoryBytes === 0 ||
    limits.memoryBytes <= maxTotalRunMemoryBytes
  )
    return { memoryBoundBy: "limits.memory", ...request };
  return {
    ...request,
    limits: { ...limits, memoryBytes: maxTotalRunMemoryBytes },
    memoryBoundBy: "--max-total-run-memory",
  };
}

/**
 * What a run reserves of `--max-total-run-memory`. From {@link SMALL_LIMIT_BYTES} up, the allowance is a
 * few percent of the limit, and reserving it would halve the runs that fit a total of twice the limit.
 */
function reservedBytes(
  { egress, limits: { memoryBytes } }: RunRequest,
  egressAllowanceBytes: number,
): number {
  const reservesAllowance = egress !== null && memoryBytes < SMALL_LIMIT_BYTES;
  return memoryBytes + (reservesAllowance ? egressAllowanceBytes : 0);
}

function startNative(
  addon: NativeAddon,
  settings: EngineSettings,
  { done, ask }: Pick<NativeRuns, "ask" | "done">,
): NativeEngine {
  try {
    return new addon.NativeEngine(settings, done, ask);
  } catch (thrown) {
    throw new EngineError("engine-fault", errorText(thrown), { cause: thrown });
  }
}
