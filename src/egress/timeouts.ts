import { setMaxListeners } from "node:events";

import { EgressFailure, overBudget, timedOut } from "./failure.js";

/** Tracks in-flight requests and enforces their timeouts. */
export interface InFlightRequests {
  /**
   * Settles with `work`, or rejects immediately on abort, timeout or `close`. In those cases, the
   * signal passed to `work` is aborted too.
   * @param timeoutMs the module's own timeout, which can only shorten the runtime's
   */
  run<T>(
    signal: AbortSignal,
    work: (signal: AbortSignal) => Promise<T>,
    timeoutMs?: number,
  ): Promise<T>;
  close(): Promise<void>;
}

/**
 * Node's timers can fire this much early, and the module must observe its own deadline as passed.
 */
const TIMER_MARGIN_MS = 2;

export function createInFlightRequests(maxCallMs: number): InFlightRequests {
  const inFlight = new Map<AbortController, Promise<unknown>>();
  let isClosed = false;

  return {
    async run(signal, work, timeoutMs = Infinity) {
      if (isClosed || signal.aborted) throw runEnded();
      // A run may send many requests concurrently, and Node warns about more than ten listeners.
      setMaxListeners(0, signal);
      const controller = new AbortController();
      const onAbort = (): void => controller.abort(runEnded());
      signal.addEventListener("abort", onAbort);
      const [limitMs, limit] =
        timeoutMs < maxCallMs
          ? [timeoutMs + TIMER_MARGIN_MS, "the module's timeout"]
          : [maxCallMs, `${maxCallMs / 1_000} s`];
      const timer = setTimeout(() => {
        controller.abort(overBudget(`it took longer than ${limit}`));
      }, limitMs);
      const result = Promise.race([
        work(controller.signal),
        rejection(controller.signal),
      ]);
      inFlight.set(controller, result);
      try {
        return await result;
      } finally {
        clearTimeout(timer);
        signal.removeEventListener("abort", onAbort);
        inFlight.delete(controller);
      }
    },
    async close() {
      isClosed = true;
      for (const controller of inFlight.keys()) controller.abort(runEnded());
      await Promise.allSettled(inFlight.values());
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

function runEnded(): EgressFailure {
  return new EgressFailure("error", "the run has ended");
}
