/** Types shared by the stages of a module load. */
import type {
  CacheTier,
  Clock,
  Demand,
  Digest,
  ModuleHandle,
  LogFields,
  Logger,
  Metrics,
} from "../../common/ports.js";
import type { ArtifactStore } from "../artifacts/artifact-store.js";
import type { Compiler } from "../compile/compiler.js";
import type { FileRace } from "./file-race.js";
import type {
  CompileScope,
  IncrementalCache,
} from "../compile/incremental-cache.js";
import type { LoadFailure } from "./load-failure.js";
import type { ModuleStore } from "./module-store.js";
import type { NativeEngine } from "../native.js";
import type { PrecompiledModules } from "../artifacts/precompiled-modules.js";
import type { Snapshots } from "../artifacts/snapshots.js";

/**
 * How baseline code on disk is used. `enough`: it is stored for the next process and never
 * optimized. `improved`: it runs until optimized code replaces it. Both apply only to local files:
 * the baseline compiler has had sandbox escapes, and a downloaded module may be a tenant's.
 */
export type BaselineOnDisk = "enough" | "improved";

export interface CompiledModulesParts {
  readonly native: NativeEngine;
  readonly store: ModuleStore;
  readonly artifacts: ArtifactStore;
  readonly compiler: Compiler;
  /** `null` disables snapshots. */
  readonly snapshots: Snapshots | null;
  /** By default, precompiled code is never used. */
  readonly precompiled?: PrecompiledModules | null;
  /** See `EngineOptions`. */
  readonly onUntrustedCode?: ((module: string) => void) | undefined;
  /** By default, every compile starts from scratch and scoped artifacts are ignored. */
  readonly incremental?: IncrementalCache | null;
  /**
   * Whether the first run waits for the module's stored snapshot to load. Mapping a snapshot is
   * faster than initializing the module, but verifying its HMAC is slower.
   */
  readonly awaitsSnapshots: boolean;
  /** Whether a large module gets a baseline compile first and an optimized compile afterwards. */
  readonly fastFirstCompile: boolean;
  /** See `EngineOptions`. */
  readonly ownRepositories?: readonly string[];
  /** `null` = baseline code is neither read from nor kept on disk. */
  readonly baselineOnDisk: BaselineOnDisk | null;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
}

/** One load of a digest, shared by all callers that wait for it. */
export interface LoadJob {
  /** The module as resolved by the first caller. */
  readonly module: ModuleHandle;
  readonly digest: Digest;
  readonly race: FileRace;
  readonly progress: LoadProgress;
  /** Log fields of the request that started the load. */
  readonly logFields: LogFields;
  readonly demand: Demand;
  /** `null` if snapshots are disabled, globally or for the first caller. */
  readonly snapshots: Snapshots | null;
  /** Whether the job replaces baseline code that is already in memory. */
  readonly isUpgrade: boolean;
  /** Whether an earlier attempt of the upgrade has failed. */
  readonly isRetry?: boolean;
  /** Set if the job only looks for precompiled code, because the compile has failed before. */
  readonly knownFailure?: LoadFailure | undefined;
  /** Set for an upgrade; see `CompileExtras`. */
  readonly yields?: () => boolean;
  /** Aborted once precompiled code is in memory. The job then stops, and counts as a success. */
  readonly signal?: AbortSignal;
}

export interface LoadProgress {
  /** The key under which the result is stored: the digest, or a {@link scopedKey}. */
  key: Digest;
  /** The source of the code, once the load has finished. */
  tier: CacheTier;
  compiling: boolean;
  /** When the current phase (fetching or compiling) began. */
  sinceMs: number;
}

/** A stage of a load. Resolves to `null` once the module is in memory. */
export type LoadStage = (job: LoadJob) => Promise<LoadFailure | null>;

/**
 * The cache key for code and failures that depend on one cache scope's incremental cache. All other
 * results are keyed by digest.
 */
export function scopedKey({
  digest,
  repository = "",
}: CompileScope & { readonly digest: Digest }): Digest {
  return `${digest} ${repository}`;
}
