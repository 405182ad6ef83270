import type { Clock, RequestScope } from "../../common/ports.js";
import { createRequestScope, startTimer } from "../../common/request-scope.js";
import { LoaderError, timedOut } from "../error.js";
import type { Send } from "./transport.js";

/**
 * Fails a request whose response headers do not arrive within `timeoutMs`. Only the caller's
 * deadline limits the response body.
 */
export function withResponseTimeout(
  send: Send,
  timeoutMs: number,
  clock: Clock,
): Send {
  return async (request, scope) => {
    const innerScope = createRequestScope({ deadlineAtMs: scope.deadlineAtMs });
    const unsubscribe = onCancelled(scope, () => {
      innerScope.cancel();
    });
    const timer = { hasFired: false };
    // If the caller's deadline comes first, the inner transport reports that timeout itself.
    const isSooner = timeoutMs < scope.deadlineAtMs - clock.monotonicMs();
    const stopTimer = startTimer(isSooner ? timeoutMs : Infinity, () => {
      timer.hasFired = true;
      innerScope.cancel();
    });
    try {
      return await send(request, innerScope);
    } catch (thrown) {
      unsubscribe();
      const isTimeout =
        timer.hasFired &&
        thrown instanceof LoaderError &&
        thrown.code === "resolve-cancelled";
      if (!isTimeout) throw thrown;
      throw timedOut(request.url.host, `waited ${timeoutMs / 1000} s`, thrown);
    } finally {
      stopTimer();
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
