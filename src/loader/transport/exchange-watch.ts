import type { Clock, RequestScope } from "../../common/ports.js";
import { onRequestEnd } from "../../common/request-scope.js";
import { type LoaderError, refuse, timedOut } from "../error.js";
import type { Phase } from "./failure.js";

/** Aborts an HTTP exchange when the request is cancelled or its deadline passes. */
export interface ExchangeWatch {
  /** The abort reason is the LoaderError that the exchange fails with. */
  readonly signal: AbortSignal;
  /** The current phase, used in the timeout message. */
  phase: Phase;
  /** Aborts the exchange for a reason other than cancellation or the deadline. */
  abort(error: LoaderError): void;
  /** Stops watching for cancellation and the deadline. Call it when the exchange ends. */
  stop(): void;
}

/**
 * Starts watching a scope for an exchange with `host`.
 * @throws LoaderError resolve-cancelled if the scope is already cancelled, registry-unreachable if
 * its deadline has passed
 */
export function watchScope(
  scope: RequestScope,
  clock: Clock,
  host: string,
): ExchangeWatch {
  if (scope.cancelled) throw cancelledError(host);
  const remainingMs = scope.deadlineAtMs - clock.monotonicMs();
  if (remainingMs <= 0)
    throw timedOut(host, "the deadline passed before the request was sent");
  const controller = new AbortController();
  const watch: ExchangeWatch = {
    signal: controller.signal,
    phase: "headers",
    abort: (error) => controller.abort(error),
    stop: onRequestEnd(scope, clock, (why) => {
      controller.abort(
        why === "cancelled"
          ? cancelledError(host)
          : deadlineError(host, watch.phase, remainingMs),
      );
    }),
  };
  return watch;
}

function cancelledError(host: string): LoaderError {
  return refuse("resolve-cancelled", `${host}: the request was cancelled`);
}

function deadlineError(
  host: string,
  phase: Phase,
  afterMs: number,
): LoaderError {
  const seconds = Math.round(afterMs / 100) / 10;
  return timedOut(
    host,
    phase === "headers"
      ? `waited ${seconds} s`
      : `the response did not end within ${seconds} s`,
  );
}
