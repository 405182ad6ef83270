import { setMaxListeners } from "node:events";

import { EgressFailure, overBudget } from "./failure.js";

/** Requests that are under way, each of which ends in time. */
export interface Calls {
  /**
   * Settles when `work` does, or at once when `signal` is aborted, time is up or `close` is called;
   * then the signal that `work` has is aborted.
   */
  run<T>(
    signal: AbortSignal,
    work: (signal: AbortSignal) => Promise<T>,
  ): Promise<T>;
  close(): Promise<void>;
}

export function createCalls(maxCallMs: number): Calls {
  const underWay = new Map<AbortController, Promise<unknown>>();
  let isClosed = false;

  return {
    async run(signal, work) {
      if (isClosed || signal.aborted) throw runIsOver();
      // A run may ask for many things at once; Node warns of eleven.
      setMaxListeners(0, signal);
      const over = new AbortController();
      const onAbort = (): void => over.abort(runIsOver());
      signal.addEventListener("abort", onAbort);
      const timer = setTimeout(() => {
        over.abort(overBudget(`it took longer than ${maxCallMs / 1_000} s`));
      }, maxCallMs);
      const aborted = new Promise<never>((_, reject) => {
        over.signal.addEventListener("abort", () => {
          reject(over.signal.reason as EgressFailure);
        });
      });
      const result = Promise.race([work(over.signal), aborted]);
      underWay.set(over, result);
      try {
        return await result;
      } finally {
        clearTimeout(timer);
        signal.removeEventListener("abort", onAbort);
        underWay.delete(over);
      }
    },
    async close() {
      isClosed = true;
      for (const over of underWay.keys()) over.abort(runIsOver());
      await Promise.allSettled(underWay.values());
    },
  };
}

function runIsOver(): EgressFailure {
  return new EgressFailure("error", "the run is over");
}
