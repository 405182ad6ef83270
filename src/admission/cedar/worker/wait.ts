import type { RequestScope } from "../../../common/ports.js";
import { awaitInScope } from "../../../common/request-scope.js";
import { AdmissionError } from "../../error.js";

/**
 * Waits for shared work, but only until the request is cancelled or reaches its deadline.
 * @param onLeave called when the request ends before the work does
 * @throws AdmissionError policy-unavailable when the request ends first
 */
export function waitWithin<T>(
  work: Promise<T>,
  scope: RequestScope,
  monotonicMs: () => number,
  onLeave: () => void,
): Promise<T> {
  return awaitInScope(work, scope, { monotonicMs }, (reason) => {
    onLeave();
    throw waitError(
      reason === "cancelled"
        ? "the caller cancelled the request"
        : "deadline exceeded",
    );
  });
}

/** Returns the error for a request that is cancelled or past its deadline; otherwise null. */
export function requestEndedError(
  scope: RequestScope,
  monotonicMs: () => number,
): AdmissionError | null {
  if (scope.cancelled) return waitError("the caller cancelled the request");
  if (scope.deadlineAtMs <= monotonicMs())
    return waitError("deadline exceeded");
  return null;
}

function waitError(reason: string): AdmissionError {
  return new AdmissionError(
    "policy-unavailable",
    `waiting for the policy engine: ${reason}`,
  );
}
