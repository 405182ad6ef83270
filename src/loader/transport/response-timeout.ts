import { demandOf, includesPlatform } from "../../common/demand.js";
import type { Clock, RequestScope } from "../../common/ports.js";
import { createRequestScope, startTimer } from "../../common/request-scope.js";
import { LoaderError, timedOut } from "../error.js";
import type { Send } from "./transport.js";

/**
 * Fails a request whose response headers do not arrive within `timeoutMs`. Only the caller's
 * deadline limits the response body.
 * @param platformTimeoutMs replaces `timeoutMs` if the platform needs the response by then
 */
export function withResponseTimeout(
  send: Send,
  timeoutMs: number,
  clock: Clock,
  platformTimeoutMs: number = timeoutMs,
): Send {
  return async (request, scope) => {
    const innerScope = createRequestScope({ deadlineAtMs: scope.deadlineAtMs });
    const unsubscribe = onCancelled(scope, () => {
      innerScope.cancel();
    });
    const timer: { firedAfterMs?: number } = {};
    const remainingMs = scope.deadlineAtMs - clock.monotonicMs();
    const startTimeout = (afterMs: number, applies: () => boolean) =>
      // If the caller's deadline comes first, the inner transport reports that timeout itself.
      startTimer(afterMs < remainingMs ? afterMs : Infinity, () => {
        if (!applies()) return;
        timer.firedAfterMs = afterMs;
        innerScope.cancel();
      });
    const stops = [
      startTimeout(timeoutMs, () => !includesPlatform(demandOf(scope))),
      startTimeout(platformTimeoutMs, () => true),
    ];
    try {
      return await send(request, innerScope);
    } catch (thrown) {
      unsubscribe();
      const { firedAfterMs } = timer;
      const isTimeout =
        firedAfterMs !== undefined &&
        thrown instanceof LoaderError &&
        thrown.code === "resolve-cancelled";
      if (!isTimeout) throw thrown;
      throw timedOut(
        request.url.host,
        `waited ${firedAfterMs / 1000} s`,
        thrown,
      );
    } finally {
      for (const stop of stops) stop();
    }
  };
}

/** Calls `listener` once when the scope is cancelled, or immediately if it already is. */
function onCancelled(scope: RequestScope, listener: () => void): () => void {
  if (scope.cancelled) {
    listener();
    return () => undefined;
  }
  return scope.onCancel(listener);
}
