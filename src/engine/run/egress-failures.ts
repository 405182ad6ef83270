/** Describes the failed HTTP requests of a run that failed. Clients such as `fetch` hide the reason. */
import type { RequestFailure } from "../../common/ports.js";

/**
 * Describes the first failed request, for a result. Later failures are omitted: with concurrent
 * requests, which of them precede the end of the run varies between calls.
 * @param shown the message so far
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

/** The full reasons that `shown` does not contain, for the log. */
export function egressDetail(
  failures: readonly RequestFailure[],
  shown: string,
): string | undefined {
  const reasons = failures
    .filter(({ error }) => !shown.includes(error))
    .map(({ error }) => `an HTTP request failed: ${error}`);
  return reasons.length === 0 ? undefined : reasons.join("; ");
}
