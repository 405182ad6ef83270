import { LRUCache } from "lru-cache";

import type { Digest } from "../../common/ports.js";

const TIMEOUTS_TO_OPEN = 3;
const INITIAL_BACKOFF_MS = 5_000;
const MAX_BACKOFF_MS = 60_000;
/** A new module digest may fix the timeouts, so it is probed after a shorter backoff. */
const MAX_NEW_MODULE_BACKOFF_MS = 10_000;
const FORGET_AFTER_MS = 5 * 60_000;
const MAX_DIGESTS = 64;

/**
 * Circuit breaker for one tenant's runs. After three consecutive timeouts, runs fail fast except
 * for one probe per backoff period. A new module digest does not reset the breaker. Modules whose
 * last run did not time out are exempt.
 */
export class TimeoutBreaker {
  readonly #lastOutcomes = new LRUCache<Digest, "in-time" | "timeout">({
    max: MAX_DIGESTS,
  });
  #timeouts = 0;
  #lastTimeoutAtMs = -Infinity;
  #backoffMs = INITIAL_BACKOFF_MS;
  #isProbing = false;

  /** Whether runs of a module are subject to the breaker now. */
  isOpenFor(digest: Digest, nowMs: number): boolean {
    return (
      this.#timeouts >= TIMEOUTS_TO_OPEN &&
      nowMs - this.#lastTimeoutAtMs < FORGET_AFTER_MS &&
      this.#lastOutcomes.peek(digest) !== "in-time"
    );
  }

  /** Whether a run may be the probe of the open breaker. If so, {@link endProbe} must follow. */
  startProbe(digest: Digest, nowMs: number): boolean {
    const backoffMs = this.#lastOutcomes.has(digest)
      ? this.#backoffMs
      : Math.min(this.#backoffMs, MAX_NEW_MODULE_BACKOFF_MS);
    if (this.#isProbing || nowMs - this.#lastTimeoutAtMs < backoffMs)
      return false;
    this.#isProbing = true;
    return true;
  }

  endProbe(hasTimedOut: boolean): void {
    this.#isProbing = false;
    if (hasTimedOut)
      this.#backoffMs = Math.min(2 * this.#backoffMs, MAX_BACKOFF_MS);
  }

  timedOut(digest: Digest, nowMs: number): void {
    if (nowMs - this.#lastTimeoutAtMs >= FORGET_AFTER_MS) this.#close();
    this.#timeouts += 1;
    this.#lastTimeoutAtMs = nowMs;
    this.#lastOutcomes.set(digest, "timeout");
  }

  /**
   * Closes the breaker, unless the module was already known to be healthy: its success does not
   * show that the timeouts are fixed.
   */
  endedInTime(digest: Digest): void {
    if (this.#lastOutcomes.get(digest) === "in-time") return;
    this.#lastOutcomes.set(digest, "in-time");
    this.#close();
  }

  #close(): void {
    this.#timeouts = 0;
    this.#backoffMs = INITIAL_BACKOFF_MS;
  }
}
