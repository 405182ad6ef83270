/** Describes the failed HTTP requests of a run that failed. Clients such as `fetch` hide the reason. */
import type { RequestFailure } from "../../common/ports.js";

/**
 * Describes the first failed request, for the function result. Later failures are omitted, because
 * the set of concurrent requests that fail before the run ends varies between calls.
 * @param shown the error message so far
 * @returns null if no request failed, or `shown` already contains the reason
 */
export function egressNote(
  [first]: readonly RequestFailure[],
  shown: string,
  hasSecrets: boolean,
): string | null {
  if (first === undefined || shown.includes(first.error)) return null;
  // A URL can contain a secret. A redirect target can be signed, internal or different on every call.
  const reason =
    hasSecrets || first.afterRedirect ? first.summary : first.error;
  return `an HTTP request failed: ${reason}`;
}

/** Returns the full failure reasons that the error message `shown` omits, for the log. */
export function egressDetail(
  failures: readonly RequestFailure[],
  shown: string,
): string | undefined {
  const reasons = failures
    .filter(({ error }) => !shown.includes(error))
    .map(({ error }) => `an HTTP request failed: ${error}`);
  return reasons.length === 0 ? undefined : reasons.join("; ");
}
