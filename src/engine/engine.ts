import { randomBytes } from "node:crypto";

import { demandOf } from "../common/demand.js";
import { errorText } from "../common/errors.js";
import { type Group, TENANTS } from "../common/group.js";
import type {
  CacheQuota,
  Clock,
  Digest,
  ModuleHandle,
  Logger,
  Metrics,
  RequestHashes,
  RequestScope,
} from "../common/ports.js";
import {
  type ArtifactFiles,
  createArtifactFiles,
} from "./artifacts/artifact-files.js";
import { openArtifactStore, whyUntrusted } from "./artifacts/artifact-store.js";
import type { CompileBudget } from "./compile/compile-memory.js";
import { createCompiler } from "./compile/compiler.js";
import { EngineError } from "./error.js";
import { createCompiledModules } from "./load/compiled-modules.js";
import type { BaselineOnDisk } from "./load/load-job.js";
import { createIncrementalCache } from "./compile/incremental-cache.js";
import { createMemoryLender } from "./run/memory-loan.js";
import { createMemoryRelease } from "./run/memory-release.js";
import { createModuleStore, type StoredLease } from "./load/module-store.js";
import {
  loadAddon,
  type EngineSettings,
  type NativeAddon,
  type NativeEngine,
  type NativeModule,
} from "./native.js";
import { returnMemory } from "./process.js";
import { createPrecompiledModules } from "./artifacts/precompiled-modules.js";
import { createNativeRuns, type NativeRuns } from "./run/native-runs.js";
import { ORDINARY_RUN_BYTES } from "./run/run-memory.js";
import { run, type BoundedRunRequest, type RunRequest } from "./run/run.js";
import { createSlots, createTurnEnd } from "./run/slots.js";
import { createSnapshots } from "./artifacts/snapshots.js";
import { createStepSnapshots } from "./artifacts/step-snapshots.js";

/** The concurrent run limit and memory pool size if the operator sets no limit. */
export const DEFAULT_CONCURRENT_RUNS = 256;
/**
 * A tenant gets fewer runs than its share, because each also holds one of the 100 workers that
 * Crossplane has for an XR kind. Runs with an egress grant mostly wait, so it needs more of them.
 */
const TENANT_RUNS = 4;
const TENANT_EGRESS_RUNS = 12;
const ARTIFACT_KEY_BYTES = 32;
/** Cancelled runs stop within one epoch tick, but a bulk memory instruction can take longer. */
const CLOSE_WAIT_MS = 2_000;
/** Hashing this many bytes blocks the event loop for about a millisecond. */
const MAX_INLINE_HASH_BYTES = 384 * 1024;

/** Sizes are in bytes, times in milliseconds. */
export interface EngineOptions {
  /** Holds `compiled/`; created with mode 0700 when missing. */
  readonly cacheDir: string;
  /** The key for the artifacts' HMAC; `null` = a random key for this process. */
  readonly artifactKey: Uint8Array | null;
  /**
   * Load artifacts of earlier processes without verifying their HMAC, if no other user can write to
   * the directory.
   */
  readonly trustCacheDir: boolean;
  /** Threads that run guests, at least 1. */
  readonly engineWorkers: number;
  /** The maximum `limits.memory`, and the size of each pooled memory. */
  readonly memoryLimitBytes: number;
  readonly stackLimitBytes: number;
  readonly maxResponseBytes: number;
  /** 0 = limited only by the pool size. */
  readonly maxConcurrentRuns: number;
  /** 0 = unbounded. */
  readonly maxTotalRunMemoryBytes: number;
  /** The memory limit of one run that `--memory-budget` derived, if it is below the total. */
  readonly maxRunMemoryBytes?: number | undefined;
  /** Whether a compiled module stays in memory while no run uses it. */
  readonly keepsIdleModules: boolean;
  /** Compiled modules kept in memory; 0 = unbounded. */
  readonly maxCachedModules: number;
  /** The total code size of the modules in memory; 0 = unbounded, the default. */
  readonly maxCachedCodeBytes?: number;
  /** The total size of the snapshots for steps with `env`; 0 = unbounded, the default. */
  readonly maxEnvSnapshotBytes?: number;
  /** The total memory of concurrent compiles of large modules; 0 = unbounded, the default. */
  readonly maxTotalCompileMemoryBytes?: number;
  /** Unlimited by default. */
  readonly compileBudget?: CompileBudget | undefined;
  /** Whether a snapshot is postponed when it would delay a compile. Default false. */
  readonly preemptsSnapshots?: boolean;
  /** The disk cache quota. Null, the default, lets compiled code fill the cache between sweeps. */
  readonly quota?: CacheQuota | null;
  /**
   * The maximum number of concurrent compiles of large modules, at least 1. Small modules have
   * their own queue.
   */
  readonly maxConcurrentCompiles: number;
  /** The maximum `limits.timeout`. */
  readonly timeoutLimitMs: number;
  /**
   * Whether to snapshot slow-starting modules after initialization. Requires `keepsIdleModules`.
   */
  readonly snapshots: boolean;
  /**
   * Whether large modules are first compiled by the baseline compiler (Winch), which is faster but
   * less mature.
   */
  readonly fastFirstCompile: boolean;
  /** Whether large modules reuse the compiled code of earlier versions from their repository. Default false. */
  readonly incrementalCompile?: boolean;
  /** How baseline code in `compiled/` is used. By default it is neither read nor kept. */
  readonly baselineOnDisk?: BaselineOnDisk;
  /**
   * Returns the fingerprints of the keys that are trusted to sign precompiled code. Null, the
   * default, disables precompiled code.
   */
  readonly trustedCodeKeys?: (() => ReadonlySet<string>) | null;
  /** Called with the description of a module whose precompiled code no trusted key has signed. */
  readonly onUntrustedCode?: (module: string) => void;
}

const NO_KEYS: ReadonlySet<string> = new Set();

/** A compiled module held in memory until released. */
export interface ModuleLease {
  readonly digest: Digest;
  /** See {@link ModuleHandle.description}. */
  readonly description: string;
  /** 1 = WASI preview 1 core module, 2 = component. */
  readonly abi: 1 | 2;
  /** Idempotent. */
  release(): void;
}

/** The sandbox. */
export interface Engine {
  /**
   * Loads a module from memory, from an artifact on disk, or by compiling it. Concurrent loads of a
   * digest are merged, and a load continues after the caller's deadline.
   * @param maySnapshot whether the module's runs may start from a snapshot; default true
   * @throws EngineError module-invalid, module-changed, compile-failed, still-compiling,
   * load-failed, run-cancelled
   */
  load(
    module: ModuleHandle,
    scope: RequestScope,
    maySnapshot?: boolean,
  ): Promise<ModuleLease>;
  /**
   * Runs a module once in a fresh instance and returns its validated RunFunctionResponse bytes.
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
   * Returns the reason why a server would run this request without the Go module's snapshot, or
   * null if it would use one or the module is not Go. Initializes the module twice, outside the
   * concurrent run limits.
   */
  whyNoSnapshot(
    lease: ModuleLease,
    request: Pick<RunRequest, "env" | "stepEnv" | "privateTmp">,
  ): Promise<string | null>;
  /** Resolves when every loaded module has its snapshot or is known to have none. */
  snapshotsSettled(): Promise<void>;
  /** The absolute path of the directory that artifacts are written to. */
  readonly compiledDir: string;
  readonly artifactFiles: ArtifactFiles;
  /**
   * Whether artifacts of earlier processes are loaded without a key: `--trust-cache-dir` is set and
   * the directory passed the permission checks.
   */
  readonly trustsCacheDir: boolean;
  /**
   * Removes precompiled code whose signing key is no longer trusted. Call at startup and whenever
   * the trusted keys change, but not on a cache directory that other processes share.
   */
  forgetUntrustedCode(): Promise<void>;
  /** Cancels all runs, kills the compiler and frees every module. */
  close(): Promise<void>;
}

/** The compatibility hashes of the CPU targets that this machine can run. */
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
 * @throws EngineError load-failed if the cache directory is unusable; engine-fault if the addon
 * cannot be loaded or cannot allocate threads or memory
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
    logger.error({ err: thrown }, "cannot report a run's outcome");
  });
  const memoryRelease = createMemoryRelease(() => {
    // A busy process collects garbage by itself, and a forced full collection would delay its
    // requests.
    if (slots.running === 0) returnMemory();
    else addon.trimMemory();
  });
  const { cacheDir, baselineOnDisk = null, trustCacheDir } = options;
  const untrustedReason = trustCacheDir ? whyUntrusted(cacheDir) : null;
  const trustsCacheDir = trustCacheDir && untrustedReason === null;
  if (untrustedReason !== null && options.artifactKey === null)
    logger.warn(
      { directory: cacheDir, reason: untrustedReason },
      "--trust-cache-dir is ignored, so every restart recompiles: set --artifact-key-file, or point --cache-dir at a subdirectory",
    );
  const artifactKey = options.artifactKey ?? randomBytes(ARTIFACT_KEY_BYTES);
  const native = startNative(
    addon,
    {
      engineWorkers: options.engineWorkers,
      stackLimitBytes: options.stackLimitBytes,
      memoryLimitBytes: options.memoryLimitBytes,
      poolSlots: maxConcurrentRuns,
      quickCompiles: options.fastFirstCompile || baselineOnDisk !== null,
      artifactKey,
      trustCacheDir: trustsCacheDir,
      maxResponseBytes: options.maxResponseBytes,
    },
    {
      onEgress: runs.onEgress,
      onGrow: runs.onGrow,
      done(id, response, report, neededBytes) {
        runs.done(id, response, report, neededBytes);
        memoryRelease.runEnded(report?.peakHostBytes ?? 0);
      },
    },
  );
  if (!native.pooled)
    logger.warn(
      {},
      "cannot reserve the memory pool; allocating run memory on demand",
    );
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
  const precompiled = createPrecompiledModules({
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
  const slots = createSlots({ ...options, maxConcurrentRuns }, clock, metrics);
  const stepSnapshots =
    snapshots &&
    createStepSnapshots(
      options.maxEnvSnapshotBytes ?? 0,
      createMemoryLender(
        slots,
        Math.min(options.memoryLimitBytes, maxRunBytes(options)),
      ),
      parts,
    );
  const compiledModules = createCompiledModules({
    ...parts,
    precompiled: options.trustedCodeKeys ? precompiled : null,
    onUntrustedCode: options.onUntrustedCode,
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
    baselineOnDisk,
  });
  const egressAllowanceBytes = addon.egressAllowanceBytes();
  const turnEnd = createTurnEnd();
  /** The memory that each module's last run needed. Starting with it saves requests for more. */
  const usualBytes = new WeakMap<NativeModule, number>();
  let closed = false;

  async function runInSlot(
    lease: EngineLease,
    bounded: BoundedRunRequest,
    scope: RequestScope,
  ): Promise<Uint8Array> {
    const { egress, limits, stepKey } = bounded;
    const { module } = lease;
    const queuedAtMs = clock.monotonicMs();
    const group = bounded.group ?? moduleGroup(lease);
    const tenantRuns = Math.max(
      egress === null ? TENANT_RUNS : TENANT_EGRESS_RUNS,
      options.engineWorkers,
    );
    const slot = await slots.acquire(
      {
        group,
        maxGroupRuns: group.family === TENANTS ? tenantRuns : Infinity,
        stepKey,
        stepConcurrency: limits.concurrency,
        initialBytes: Math.min(usualBytes.get(module) ?? 0, ORDINARY_RUN_BYTES),
        maxBytes:
          limits.memoryBytes + (egress === null ? 0 : egressAllowanceBytes),
      },
      scope,
    );
    bounded.onStarted?.();
    await turnEnd();
    if (closed) {
      slot.release();
      throw new EngineError(
        "run-cancelled",
        `module ${lease.description}: the runtime is shutting down`,
      );
    }
    const startedAtMs = clock.monotonicMs();
    try {
      return await run(
        { native, runs, clock, metrics },
        module,
        lease.description,
        bounded,
        scope,
        slot,
        (neededBytes) => usualBytes.set(module, neededBytes),
      );
    } finally {
      // The request's logger is reserved for guest output. The fields are computed lazily, because
      // debug logging is rare and they cost 10% of a small request's time.
      logger
        .child(() => scope.logFields)
        .debug(
          {
            digest: lease.digest,
            module: lease.description,
            waitMs: Math.round(startedAtMs - queuedAtMs),
            runMs: Math.round(clock.monotonicMs() - startedAtMs),
          },
          "run ended",
        );
    }
  }

  /** Returns `undefined` if the run has no use for a snapshot with its step's variables. */
  function stepSnapshotFinder(
    { digest, maySnapshot, module }: EngineLease,
    { stepEnv = [] }: RunRequest,
    scope: RequestScope,
  ): BoundedRunRequest["findStepSnapshot"] {
    if (stepSnapshots === null || stepEnv.length === 0) return undefined;
    if (!maySnapshot || module.snapshotSource === null) return undefined;
    const { logFields } = scope;
    const stepRun = { digest, stepEnv, logFields, demand: demandOf(scope) };
    return () => stepSnapshots.find(stepRun);
  }

  return {
    get compiledDir() {
      return artifacts.directory;
    },
    artifactFiles: createArtifactFiles(native, artifacts),
    trustsCacheDir,
    async snapshotsSettled() {
      await stepSnapshots?.settled();
      await snapshots?.settled();
    },
    async forgetUntrustedCode() {
      // The untrusted code may have produced some of them.
      stepSnapshots?.clear();
      await precompiled.forgetUntrusted();
    },

    // A closed engine has no threads for hashing. The subsequent run reports the shutdown.
    hashRequest: async (bytes, context) =>
      closed || bytes.length <= MAX_INLINE_HASH_BYTES
        ? native.hashRequest(bytes, context)
        : await native.hashRequestAsync(bytes, context),

    async load(module, scope, maySnapshot = true) {
      const stored = await compiledModules.load(module, scope, maySnapshot);
      return new EngineLease(native, module, stored, maySnapshot);
    },

    async whyNoSnapshot(candidate, { env, stepEnv = [], privateTmp }) {
      const { module, maySnapshot } = ownLease(candidate, native);
      if (!module.isGo) return null;
      if (!maySnapshot) return "its manifest sets `snapshot: off`";
      const { timeoutLimitMs, memoryLimitBytes } = options;
      const hasEnvOrTmp = env.length > 0 || privateTmp;
      return await native.whyNoSnapshot(
        module,
        timeoutLimitMs,
        memoryLimitBytes,
        stepEnv,
        hasEnvOrTmp,
      );
    },

    async run(candidate, request, scope) {
      const lease = ownLease(candidate, native);
      const findStepSnapshot = stepSnapshotFinder(lease, request, scope);
      // Replays are compared with each other, so they must all start from the same state.
      if (request.replay !== undefined && findStepSnapshot?.() === null)
        await stepSnapshots?.settled();
      const bounded: BoundedRunRequest = {
        ...capMemory(options, request),
        maySnapshot: lease.maySnapshot,
        findStepSnapshot,
      };
      return await runInSlot(lease, bounded, scope);
    },

    async close() {
      closed = true;
      slots.close();
      compiler.close();
      await runs.cancelAll(native, CLOSE_WAIT_MS);
      memoryRelease.close();
      stepSnapshots?.close();
      store.close();
      native.close();
      artifacts.close();
    },
  };
}

/** The engine's own lease type, which hides the native module from callers. */
class EngineLease implements ModuleLease {
  readonly digest: Digest;
  readonly description: string;
  /** The engine that loaded the module. No other engine can run it. */
  readonly native: NativeEngine;
  readonly maySnapshot: boolean;
  readonly #stored: StoredLease;

  constructor(
    native: NativeEngine,
    module: ModuleHandle,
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

/** The most that one run may take of the memory of all runs. */
function maxRunBytes({
  maxRunMemoryBytes,
  maxTotalRunMemoryBytes,
}: EngineOptions): number {
  return maxRunMemoryBytes ?? (maxTotalRunMemoryBytes || Infinity);
}

/** Caps a run's memory limit at what the memory of all runs allows. */
function capMemory(
  options: EngineOptions,
  request: RunRequest,
): Omit<BoundedRunRequest, "maySnapshot"> {
  const { limits } = request;
  const memoryBytes = maxRunBytes(options);
  if (limits.memoryBytes <= memoryBytes)
    return { memoryBoundBy: "limits.memory", ...request };
  return {
    ...request,
    limits: { ...limits, memoryBytes },
    memoryBoundBy:
      options.maxRunMemoryBytes === undefined
        ? "--max-total-run-memory"
        : "the limit under --memory-budget",
  };
}

function moduleGroup({ description, digest }: ModuleLease): Group {
  return { key: digest, family: digest, name: `module ${description}` };
}

function startNative(
  addon: NativeAddon,
  settings: EngineSettings,
  { done, onEgress, onGrow }: Pick<NativeRuns, "done" | "onEgress" | "onGrow">,
): NativeEngine {
  try {
    return new addon.NativeEngine(settings, done, onEgress, onGrow);
  } catch (thrown) {
    throw new EngineError("engine-fault", errorText(thrown), { cause: thrown });
  }
}
