/**
 * Crossplane's circuit breaker opens if an XR averages more than one update in 2 s. A refusal and the
 * next success cause three to four updates.
 */
const DELAY_MS = 8_000;

/**
 * Delays the refusals that change the status of one tenant's XRs. Each change triggers a reconcile on
 * the next replica, so an XR that only one replica serves would flip `Synced` as fast as Crossplane
 * can reconcile it.
 *
 * Each delayed refusal holds one of Crossplane's workers, so a full batch is released early. The
 * calls that follow interleave, and an XR stops flipping when it is served twice in a row.
 */
export class RefusalDelay {
  readonly #waiters: (() => void)[] = [];
  #timer: NodeJS.Timeout | undefined;

  /** Resolves when the current batch has `batchSize` refusals, or is 8 s old. */
  wait(batchSize: number): Promise<void> {
    return new Promise((resolve) => {
      this.#timer ??= setTimeout(() => this.#release(), DELAY_MS).unref();
      if (this.#waiters.push(resolve) >= batchSize) this.#release();
    });
  }

  #release(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    for (const resolve of this.#waiters.splice(0)) resolve();
  }
}
