/**
 * Crossplane's circuit breaker opens if an XR averages more than one update in 2 s. A refusal and the
 * next success cause three to four updates.
 */
const DELAY_MS = 8_000;
/** Each delayed refusal holds one of Crossplane's workers. */
const MAX_DELAYED = 10;

/**
 * Delays the refusals that change the status of one tenant's XRs. Each change triggers a reconcile on
 * the next replica, so an XR that only one replica serves would flip `Synced` as fast as Crossplane
 * can reconcile it.
 *
 * Refusals are released in batches. The calls that follow a batch interleave, so that most XRs reach
 * the same replica twice in a row, which ends their flips.
 */
export class RefusalDelay {
  readonly #waiters: (() => void)[] = [];
  #timer: NodeJS.Timeout | undefined;

  /** Resolves when the current batch is full, or 8 s old. */
  wait(): Promise<void> {
    return new Promise((resolve) => {
      this.#timer ??= setTimeout(() => this.#release(), DELAY_MS).unref();
      if (this.#waiters.push(resolve) >= MAX_DELAYED) this.#release();
    });
  }

  #release(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    for (const resolve of this.#waiters.splice(0)) resolve();
  }
}
