/** Milliseconds, as from `Date.now()` (`nowMs`) and `performance.now()` (`monotonicMs`). */
export interface Clock {
  nowMs(): number;
  monotonicMs(): number;
}
