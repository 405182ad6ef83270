import { setMaxListeners } from "node:events";

import type { Clock } from "../common/ports.js";
import { unlessAborted } from "../common/request-scope.js";
import { asInPod, EgressFailure, overBudget, timedOut } from "./failure.js";

/** Stops a request's timeout until `wait` resolves. */
export type PauseTimeout = (wait: Promise<void>) => void;

/** Tracks in-flight requests and enforces their timeouts. */
export interface InFlightRequests {
  /**
   * Settles with `work`, or rejects immediately on abort, timeout or `close`. In those cases, the
   * signal passed to `work` is aborted too.
   * @param timeoutMs the module's own timeout, which can only shorten the runtime's
   */
  run<T>(
    signal: AbortSignal,
    work: (signal: AbortSignal, pauseTimeout: PauseTimeout) => Promise<T>,
    timeoutMs?: number,
  ): Promise<T>;
  close(): Promise<void>;
}

/**
 * Node's timers can fire this much early, and the module must observe its own deadline as passed.
 */
const TIMER_MARGIN_MS = 2;

export function createInFlightRequests(
  maxCallMs: number,
  clock: Clock,
): InFlightRequests {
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
      const isOwnTimeout = timeoutMs <= maxCallMs;
      const limitMs = isOwnTimeout ? timeoutMs + TIMER_MARGIN_MS : maxCallMs;
      const timer = startPausableTimer(limitMs, clock, () => {
        controller.abort(
          isOwnTimeout
            ? asInPod(overBudget("it took longer than the module's timeout"))
            : overBudget(`it took longer than ${maxCallMs / 1_000} s`),
        );
      });
      const result = unlessAborted(
        work(controller.signal, timer.pause),
        controller.signal,
      );
      inFlight.set(controller, result);
      try {
        return await result;
      } finally {
        timer.clear();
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
  signal.throwIfAborted();
  // Node does not collect a signal from `AbortSignal.any` that still has a listener.
  const either = new AbortController();
  const onAbort = (): void => either.abort(signal.reason);
  signal.addEventListener("abort", onAbort);
  const timer = setTimeout(() => either.abort(timedOut("connect")), timeoutMs);
  try {
    return await unlessAborted(connect(either.signal), either.signal);
  } finally {
    clearTimeout(timer);
    signal.removeEventListener("abort", onAbort);
  }
}

function startPausableTimer(
  ms: number,
  clock: Clock,
  onExpired: () => void,
): { readonly pause: PauseTimeout; readonly clear: () => void } {
  let timer = setTimeout(onExpired, ms);
  let expiresAtMs = clock.monotonicMs() + ms;
  let isRunning = true;
  let isCleared = false;
  return {
    pause(wait) {
      // Waits that overlap are for the same grant, and end together.
      if (!isRunning) return;
      isRunning = false;
      clearTimeout(timer);
      const remainingMs = Math.max(0, expiresAtMs - clock.monotonicMs());
      void wait.then(() => {
        if (isCleared) return;
        isRunning = true;
        expiresAtMs = clock.monotonicMs() + remainingMs;
        timer = setTimeout(onExpired, remainingMs);
      });
    },
    clear() {
      isCleared = true;
      clearTimeout(timer);
    },
  };
}

function runEnded(): EgressFailure {
  return new EgressFailure("error", "the run has ended");
}
