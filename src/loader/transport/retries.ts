import type { Clock, RequestScope } from "../../common/ports.js";
import { isUnreachable, refuse } from "../error.js";
import { retryAfterOf } from "./retry-after.js";
import type { HttpRequest, HttpResponse, Send } from "./transport.js";

export interface RetryOptions {
  readonly clock: Clock;
  /** Throws LoaderError resolve-cancelled when the scope is cancelled. */
  readonly sleep: (ms: number, scope: RequestScope) => Promise<void>;
  /** Returns a number from 0 to 1, like Math.random. */
  readonly random: () => number;
  /** Whether to also retry failures that took 2 s or more. Defaults to false. */
  readonly retrySlowFailures?: boolean;
}

const MAX_ATTEMPTS = 3;
const INITIAL_BACKOFF_MS = 200;
/** Longest delay before a retry, regardless of the deadline. */
const MAX_BACKOFF_MS = 60_000;
/** Minimum time that must remain before the deadline for another attempt. */
const MIN_ATTEMPT_MS = 100;
/**
 * A failure that took at least this long is unlikely to be transient, so it is reported instead of
 * retried.
 */
const SLOW_FAILURE_MS = 2_000;
const RETRYABLE_STATUSES = [408, 500, 502, 503, 504];

type Outcome =
  | { readonly kind: "response"; readonly response: HttpResponse }
  | { readonly kind: "failure"; readonly error: unknown };

/**
 * Retries transient failures: connection errors and HTTP 408, 429, 500, 502, 503 and 504. Makes at
 * most three attempts, then returns the last response or throws the last error.
 *
 * Does not retry:
 * - POST, PATCH, and requests with `skipRetry`
 * - a connection error that took 2 s or more
 * - a 429 without `Retry-After`, because each attempt counts against a rate limit that may last
 *   hours
 * - when the backoff or `Retry-After` delay would pass the scope's deadline
 * @throws any error from `send` or `sleep`
 */
export function withRetries(send: Send, options: RetryOptions): Send {
  return async (request, scope) => {
    for (let attempt = 1; ; attempt++) {
      const startedAtMs = options.clock.monotonicMs();
      const outcome = await attemptOnce(send, request, scope);
      const isSlow =
        options.retrySlowFailures !== true &&
        outcome.kind === "failure" &&
        options.clock.monotonicMs() - startedAtMs >= SLOW_FAILURE_MS;
      const mayRetry =
        attempt < MAX_ATTEMPTS &&
        isRetryable(request) &&
        isTransient(outcome) &&
        !isSlow;
      const delayMs = retryDelayMs(outcome, attempt, options);
      const remainingMs = scope.deadlineAtMs - options.clock.monotonicMs();
      if (
        !mayRetry ||
        delayMs > MAX_BACKOFF_MS ||
        delayMs + MIN_ATTEMPT_MS > remainingMs
      )
        return unwrap(outcome);
      if (outcome.kind === "response") await outcome.response.discard();
      await options.sleep(delayMs, scope);
    }
  };
}

async function attemptOnce(
  send: Send,
  request: HttpRequest,
  scope: RequestScope,
): Promise<Outcome> {
  try {
    return { kind: "response", response: await send(request, scope) };
  } catch (error) {
    return { kind: "failure", error };
  }
}

function isRetryable({ skipRetry, method }: HttpRequest): boolean {
  return skipRetry !== true && method !== "POST" && method !== "PATCH";
}

function isTransient(outcome: Outcome): boolean {
  if (outcome.kind === "response") {
    const { response } = outcome;
    if (response.status === 429) return retryAfterOf(response) !== null;
    return RETRYABLE_STATUSES.includes(response.status);
  }
  return isUnreachable(outcome.error);
}

/**
 * Exponential backoff with 50% jitter, so that clients that failed together do not retry together.
 */
function retryDelayMs(
  outcome: Outcome,
  attempt: number,
  { clock, random }: RetryOptions,
): number {
  const backoffMs =
    INITIAL_BACKOFF_MS * 2 ** (attempt - 1) * (0.5 + random() / 2);
  const retryAfter =
    outcome.kind === "response" ? retryAfterOf(outcome.response) : null;
  if (retryAfter === null) return backoffMs;
  const retryAfterMs =
    retryAfter.kind === "delay"
      ? retryAfter.delayMs
      : retryAfter.atMs - clock.nowMs();
  return Math.max(backoffMs, retryAfterMs);
}

function unwrap(outcome: Outcome): HttpResponse {
  if (outcome.kind === "failure") throw outcome.error;
  return outcome.response;
}

/**
 * Waits `ms` milliseconds.
 * @throws LoaderError resolve-cancelled, as soon as the scope is cancelled
 */
export function sleep(ms: number, scope: RequestScope): Promise<void> {
  return new Promise((resolve, reject) => {
    const onCancel = (): void => {
      clearTimeout(timer);
      reject(
        refuse(
          "resolve-cancelled",
          "the request was cancelled while waiting to retry",
        ),
      );
    };
    const timer = setTimeout(() => {
      unsubscribe();
      resolve();
    }, ms);
    const unsubscribe = scope.onCancel(onCancel);
    if (scope.cancelled) onCancel();
  });
}
