import type { Clock } from "../../common/ports.js";

/**
 * Limits how far the CPU budget can go negative, so that one multi-megabyte request cannot delay
 * later requests for long.
 */
const maxDebtMs = 300;

/** A token bucket of CPU time. It starts full. */
export class CpuBudget {
  readonly #share: number;
  readonly #burstMs: number;
  readonly #clock: Clock;
  #creditMs: number;
  #creditedAtMs: number;

  /** @param share the long-term fraction of one core */
  constructor(share: number, burstMs: number, clock: Clock) {
    this.#share = share;
    this.#burstMs = burstMs;
    this.#clock = clock;
    this.#creditMs = burstMs;
    this.#creditedAtMs = clock.monotonicMs();
  }

  /** The time until work may start. */
  waitMs(): number {
    const nowMs = this.#clock.monotonicMs();
    const earnedMs = (nowMs - this.#creditedAtMs) * this.#share;
    this.#creditMs = Math.min(this.#burstMs, this.#creditMs + earnedMs);
    this.#creditedAtMs = nowMs;
    return Math.max(0, -this.#creditMs / this.#share);
  }

  spend(ms: number): void {
    this.#creditMs = Math.max(this.#creditMs - ms, -maxDebtMs);
  }
}
