/**
 * Returns the nearest-rank percentile (0 to 100) of samples in ascending order, or `NaN` if there
 * are none.
 */
export function percentile(sorted: readonly number[], percent: number): number {
  const rank = Math.max(1, Math.ceil((sorted.length * percent) / 100));
  return sorted[rank - 1] ?? NaN;
}

/** Returns a sorted copy. */
export function ascending(samples: readonly number[]): number[] {
  return [...samples].sort((a, b) => a - b);
}
