import type { RequestScope } from "../../../common/ports.js";
import { untilOver } from "../../../common/request-scope.js";
import { AdmissionError } from "../../error.js";

/**
 * Waits for work that others may wait for, too, but no longer than a request lasts.
 * @param onLeave called when the request ends before the work does
 * @throws AdmissionError policy-unavailable, then
 */
export function waitWithin<T>(
  work: Promise<T>,
  scope: RequestScope,
  monotonicMs: () => number,
  onLeave: () => void,
): Promise<T> {
  return untilOver(work, scope, { monotonicMs }, (why) => {
    onLeave();
    throw waitEnded(
      why === "cancelled"
        ? "the caller cancelled the request"
        : "deadline exceeded",
    );
  });
}

/** Why nothing need be begun for a request; null while it lasts. */
export function whyOver(
  scope: RequestScope,
  monotonicMs: () => number,
): AdmissionError | null {
  if (scope.cancelled) return waitEnded("the caller cancelled the request");
  if (scope.deadlineAtMs <= monotonicMs())
    return waitEnded("deadline exceeded");
  return null;
}

function waitEnded(why: string): AdmissionError {
  return new AdmissionError(
    "policy-unavailable",
    `waiting for the policy engine: ${why}`,
  );
}
