import type { CacheQuota } from "../common/ports.js";
import type { CompileBudget } from "./compile/compile-memory.js";
import type { BaselineOnDisk } from "./load/load-job.js";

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
  /** Whether a snapshot is never retaken, even if its warm-up may have timed out. Default false. */
  readonly isFirstSnapshotFinal?: boolean;
  /** Whether the process periodically returns its unused memory. Default false. */
  readonly sweepsMemory?: boolean;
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
  /** OCI repository prefixes whose modules are compiled as with `fastFirstCompile`. Default: none. */
  readonly ownRepositories?: readonly string[];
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
