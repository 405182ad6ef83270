/**
 * The memory that the sweep's server may use, in MiB. The figures repeat those of
 * `src/runtime/memory-budget.ts`, so that every build is measured against the same budget.
 */

/** The memory limit in the Helm chart's values. */
export const BUDGET_MB = 4_096;
/** The heap limit that Node.js derives from that memory limit. */
export const HEAP_MB = 2_048;

/** Node.js, the runtime's caches and the metadata of loaded modules. */
const RUNTIME_MB = 200;
/** `--max-request-memory`, and the budget's four copies of each request. */
const REQUESTS_MB = 4 * Math.floor(BUDGET_MB / 96);
/** Added to an allowance with `--record-dir`: half of `--record-max-size`. */
export const RECORDING_QUEUE_MB = 128;

export const ALLOWANCE_MB = {
  /** Live memory while no call is in flight. */
  idle: RUNTIME_MB,
  /** Live memory while calls are in flight. */
  busy: RUNTIME_MB + REQUESTS_MB,
  /** Anonymous memory while no call is in flight. Allocators keep some of what requests have freed. */
  anonymous: RUNTIME_MB + REQUESTS_MB,
} as const;

/** Whether a series has failed so clearly that it can end early. */
export function isFarAbove(keptMb: number, allowanceMb: number): boolean {
  return keptMb > 2 * allowanceMb;
}
