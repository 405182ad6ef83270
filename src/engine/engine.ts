import { randomBytes } from "node:crypto";

import { errorText } from "../common/errors.js";
import type {
  Clock,
  EnvVariable,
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
import { createCompiler } from "./compile/compiler.js";
import { EngineError } from "./error.js";
import { createCompiledModules } from "./load/compiled-modules.js";
import { EngineLease, type ModuleLease, ownLease } from "./lease.js";
import { createIncrementalCache } from "./compile/incremental-cache.js";
import { createMemoryLender } from "./run/memory-loan.js";
import { createMemoryRelease } from "./run/memory-release.js";
import { createModuleStore } from "./load/module-store.js";
import {
  loadAddon,
  type EngineSettings,
  type NativeAddon,
  type NativeEngine,
  type StartSettings,
} from "./native.js";
import type { EngineOptions } from "./options.js";
import * as processMemory from "./process.js";
import { createPrecompiledModules } from "./artifacts/precompiled-modules.js";
import { createNativeRuns, type NativeRuns } from "./run/native-runs.js";
import type { RunRequest } from "./run/run.js";
import { createRunner, maxRunBytes } from "./run/runner.js";
import { createSlots } from "./run/slots.js";
import { createSnapshots } from "./artifacts/snapshots.js";
import { createStepSnapshots } from "./artifacts/step-snapshots.js";

/** The concurrent run limit and memory pool size if the operator sets no limit. */
export const DEFAULT_CONCURRENT_RUNS = 256;
const ARTIFACT_KEY_BYTES = 32;
/** Cancelled runs stop within one epoch tick, but a bulk memory instruction can take longer. */
const CLOSE_WAIT_MS = 2_000;
/** Hashing this many bytes blocks the event loop for about a millisecond. */
const MAX_INLINE_HASH_BYTES = 384 * 1024;

const NO_KEYS: ReadonlySet<string> = new Set();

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
   * Waits for a slot for the `responseCheck` of a response that needed no run, such as a cached one.
   * @throws EngineError slot-wait, run-cancelled
   */
  admitCheck(
    lease: ModuleLease,
    request: RunRequest,
    response: Uint8Array,
    scope: RequestScope,
  ): Promise<void>;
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
  /**
   * Returns the reason why a server would discard a Go module's warm-up, or null. Initializes the
   * module a few dozen times.
   * @param request RunFunctionRequest bytes; by default, the module's own warm-up request
   */
  whyNoWarmUp(
    lease: ModuleLease,
    stepEnv: readonly EnvVariable[],
    request?: Uint8Array,
  ): Promise<string | null>;
  /** Whether it is a Go module that a warm-up request would make faster, because it has none. */
  lacksWarmUpRequest(
    lease: ModuleLease,
    stepEnv: readonly EnvVariable[],
  ): Promise<boolean>;
  /** Resolves when no snapshot is being loaded or taken. */
  snapshotsSettled(): Promise<void>;
  /** The absolute path of the cache directory for artifacts. */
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
  /** Reports a finished call's request and response bytes, so that their memory is returned. */
  readonly buffersFreed: (bytes: number) => void;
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
  const memoryRelease = createMemoryRelease(processMemory);
  const runs = createNativeRuns((thrown) => {
    logger.error({ err: thrown }, "cannot report a run's outcome");
  }, memoryRelease);
  const { cacheDir, baselineOnDisk = null, trustCacheDir } = options;
  const { fastFirstCompile, ownRepositories = [] } = options;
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
      quickCompiles:
        fastFirstCompile ||
        ownRepositories.length > 0 ||
        baselineOnDisk !== null,
      artifactKey,
      trustCacheDir: trustsCacheDir,
      maxResponseBytes: options.maxResponseBytes,
    },
    runs,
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
  const slots = createSlots({ ...options, maxConcurrentRuns }, clock, metrics);
  const borrowMemory = createMemoryLender(
    slots,
    Math.min(options.memoryLimitBytes, maxRunBytes(options)),
  );
  const snapshotsParts = { ...parts, borrowMemory };
  const snapshots =
    options.snapshots && options.keepsIdleModules
      ? createSnapshots(snapshotsParts, options.isFirstSnapshotFinal)
      : null;
  const stepSnapshots =
    snapshots &&
    createStepSnapshots(options.maxEnvSnapshotBytes ?? 0, snapshotsParts);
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
    fastFirstCompile,
    ownRepositories,
    baselineOnDisk,
  });
  if (options.sweepsMemory === true) memoryRelease.startSweeping(native);
  let closed = false;
  const runner = createRunner(options, {
    ...parts,
    runs,
    slots,
    stepSnapshots,
    egressAllowanceBytes: addon.egressAllowanceBytes(),
    isClosed: () => closed,
  });

  const load: Engine["load"] = async (module, scope, maySnapshot = true) => {
    const stored = await compiledModules.load(module, scope, maySnapshot);
    const waitForUpgrade = compiledModules.upgradeOf(module, scope);
    if (waitForUpgrade === null)
      return new EngineLease(native, module, stored, maySnapshot);
    const loadOptimized = async () =>
      (await waitForUpgrade()) ? await load(module, scope, maySnapshot) : null;
    return new EngineLease(native, module, stored, maySnapshot, loadOptimized);
  };

  const startWith = (stepEnv: readonly EnvVariable[]): StartSettings => ({
    timeoutMs: options.timeoutLimitMs,
    memoryLimitBytes: options.memoryLimitBytes,
    stepEnv,
  });

  return {
    compiledDir: artifacts.directory,
    artifactFiles: createArtifactFiles(native, artifacts),
    trustsCacheDir,
    buffersFreed: memoryRelease.buffersFreed,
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

    load,

    async whyNoSnapshot(candidate, { env, stepEnv = [], privateTmp }) {
      const { module, maySnapshot } = ownLease(candidate, native);
      if (!module.isGo) return null;
      if (!maySnapshot) return "its manifest sets `snapshot: off`";
      return await native.whyNoSnapshot(
        module,
        startWith(stepEnv),
        env,
        privateTmp,
      );
    },

    async whyNoWarmUp(candidate, stepEnv, request) {
      const { module, maySnapshot } = ownLease(candidate, native);
      if (!maySnapshot) return null;
      return await native.whyNoWarmUp(module, startWith(stepEnv), request);
    },

    async lacksWarmUpRequest(candidate, stepEnv) {
      const { module, maySnapshot } = ownLease(candidate, native);
      if (!maySnapshot) return false;
      return await native.lacksWarmUpRequest(module, startWith(stepEnv));
    },

    async run(lease, request, scope) {
      return await runner.run(ownLease(lease, native), request, scope);
    },

    async admitCheck(lease, request, response, scope) {
      await runner.admitCheck(
        ownLease(lease, native),
        request,
        response,
        scope,
      );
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
      await artifacts.close();
    },
  };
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
