import { setMaxListeners } from "node:events";

import { EgressFailure, overBudget, timedOut } from "./failure.js";

/** Requests that are under way, each of which ends in time. */
export interface Calls {
  /**
   * Settles when `work` does, or at once when `signal` is aborted, time is up or `close` is called;
   * then the signal that `work` has is aborted.
   * @param timeoutMs the module's own time limit; it can only shorten the runtime's
   */
  run<T>(
    signal: AbortSignal,
    work: (signal: AbortSignal) => Promise<T>,
    timeoutMs?: number,
  ): Promise<T>;
  close(): Promise<void>;
}

/** Node's timers can fire early by this much, and a module must find that its own deadline has passed. */
const TIMER_MARGIN_MS = 2;

export function createCalls(maxCallMs: number): Calls {
  const underWay = new Map<AbortController, Promise<unknown>>();
  let isClosed = false;

  return {
    async run(signal, work, timeoutMs = Infinity) {
      if (isClosed || signal.aborted) throw runIsOver();
      // A run may ask for many things at once; Node warns of eleven.
      setMaxListeners(0, signal);
      const over = new AbortController();
      const onAbort = (): void => over.abort(runIsOver());
      signal.addEventListener("abort", onAbort);
      const [limitMs, limit] =
        timeoutMs < maxCallMs
          ? [timeoutMs + TIMER_MARGIN_MS, "the module's timeout"]
          : [maxCallMs, `${maxCallMs / 1_000} s`];
      const timer = setTimeout(() => {
        over.abort(overBudget(`it took longer than ${limit}`));
      }, limitMs);
      const result = Promise.race([work(over.signal), rejection(over.signal)]);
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

/** Runs `connect` within the module's connect timeout, which includes DNS, a proxy and TLS. */
export async function withConnectTimeout<T>(
  timeoutMs: number | undefined,
  signal: AbortSignal,
  connect: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  if (timeoutMs === undefined) return connect(signal);
  const expired = new AbortController();
  const timer = setTimeout(() => expired.abort(timedOut("connect")), timeoutMs);
  const either = AbortSignal.any([signal, expired.signal]);
  try {
    return await Promise.race([rejection(expired.signal), connect(either)]);
  } finally {
    clearTimeout(timer);
  }
}

function rejection(signal: AbortSignal): Promise<never> {
  return new Promise((_, reject) => {
    signal.addEventListener("abort", () => {
      reject(signal.reason as EgressFailure);
    });
  });
}

function runIsOver(): EgressFailure {
  return new EgressFailure("error", "the run is over");
}
