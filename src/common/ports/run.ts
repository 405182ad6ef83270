/** The limits, settings and usage of one run. */

/** A step's resource limits, capped by the operator's maximums. */
export interface RunLimits {
  /** Guest execution time, excluding time spent waiting for the host. */
  readonly timeoutMs: number;
  /** Total size of the run's linear memories and tables. */
  readonly memoryBytes: number;
  /** Maximum concurrent runs of this step; `null` means no per-step limit. */
  readonly concurrency: number | null;
}

/** The flags or fields that set a run's limits, for errors. */
export interface LimitSources {
  readonly timeout: string;
  readonly memory: string;
}

/** How much of its limits a run used. */
export interface RunUsage {
  readonly computeMs: number;
  /** The peak size of its linear memories, tables and `/tmp`. */
  readonly memoryBytes: number;
}

/** The fixed clock and random seed that make a run deterministic. */
export interface Replay {
  /** The time that the module's clock returns throughout the run. */
  readonly atUnixMs: number;
  /** 32-bit seed for the module's random numbers. */
  readonly seed: number;
}

/** An environment variable for a run. */
export interface EnvVariable {
  readonly name: string;
  /** May be a secret. */
  readonly value: string;
}
