import { LRUCache } from "lru-cache";
import { demandOf, SharedDemand } from "../common/demand.js";
import { WasmFunctionError } from "../common/errors.js";
import type { Clock, RequestScope } from "../common/ports.js";
import {
  awaitInScope,
  createRequestScope,
  startTimer,
} from "../common/request-scope.js";
import { entryLimit } from "../util/lru.js";
import {
  isUnreachable,
  type LoaderError,
  refuse,
  withDetail,
} from "./error.js";
import { coldTimeoutMs, type Timeouts } from "./limits.js";

/** Single-flight: concurrent calls with the same key share one execution. */
export interface SingleFlight<T> {
  /**
   * Joins the running work for `key`, or starts it. The work has its own timeout and continues
   * after all callers have stopped waiting, so that the next request benefits from it. Its log
   * lines carry the fields of the request that started it. A failure is cached briefly and thrown
   * to later callers.
   *
   * During a known outage, the work is a probe. Callers wait only briefly for it, and then get the
   * outage's error. A response must therefore be recorded by `work` or by the `record` of
   * {@link shareAndRecord}, never by code that awaits the result.
   * @param hasFallback whether the caller can proceed if the server is unreachable
   * @throws any error from `work`; LoaderError resolve-cancelled, still-resolving
   */
  share(
    key: string,
    work: (scope: RequestScope) => Promise<T>,
    scope: RequestScope,
    hasFallback?: boolean,
  ): Promise<T>;
  /** Like `share`, and passes the result to `record` even if this caller has stopped waiting. */
  shareAndRecord<R>(
    key: string,
    work: (scope: RequestScope) => Promise<T>,
    record: (result: T) => Promise<R>,
    scope: RequestScope,
    hasFallback: boolean,
  ): Promise<R>;
}

/** The timeout for the work, and which failures are cached for how long. */
export interface SingleFlightOptions extends Timeouts {
  readonly failureTtlMs: number;
  /** Whether to cache a failure. By default, every WasmFunctionError is cached. */
  readonly shouldCacheFailure?: (thrown: unknown) => boolean;
}

interface Flight<T> {
  readonly result: Promise<T>;
  /** The result for callers. That of a probe may reject before the work has ended. */
  readonly done: Promise<T>;
  readonly demand: SharedDemand;
  readonly startedAtMs: number;
}

interface Failure {
  readonly thrown: unknown;
  readonly atMs: number;
}

/**
 * Long enough to reduce load on a failing server, and short enough to notice its recovery quickly.
 */
export const FAILURE_TTL_MS = 5_000;
const MAX_ENTRIES = 1_000;
/** Longer than the time between two attempts, which is ten minutes for a mirror. */
const KNOWN_OUTAGE_MS = 15 * 60_000;
/** Enough for a server that has recovered, so that its response already applies to this call. */
const PROBE_WAIT_MS = 250;

export function createSingleFlight<T>(
  options: SingleFlightOptions,
  clock: Clock,
): SingleFlight<T> {
  // Unexpected errors are bugs, so they are not cached for later callers.
  const {
    budgetMs,
    failureTtlMs,
    shouldCacheFailure = isExpectedError,
  } = options;
  const flights = new Map<string, Flight<T>>();
  /** By name, and then by the flight's key. Bounded, because tenants can cause failures. */
  const failures = new LRUCache<string, Map<string, Failure>>(
    entryLimit(MAX_ENTRIES),
  );

  /** @throws the cached failure, if there is one */
  function join(
    name: string,
    work: (scope: RequestScope) => Promise<T>,
    scope: RequestScope,
    hasFallback: boolean,
  ): Flight<T> {
    const timeoutMs = hasFallback ? budgetMs : coldTimeoutMs(options, scope);
    const probeWaitMs = hasFallback ? PROBE_WAIT_MS : budgetMs;
    // Callers that wait for different times cannot share the work.
    const key = `${timeoutMs} ${probeWaitMs} ${name}`;
    const running = flights.get(key);
    running?.demand.join(demandOf(scope));
    if (running !== undefined) return running;

    const startedAtMs = clock.monotonicMs();
    const { thrown, atMs = -Infinity } = failures.peek(name)?.get(key) ?? {};
    if (startedAtMs - atMs < failureTtlMs) throw thrown;
    const isProbe =
      isUnreachable(thrown) &&
      startedAtMs - atMs < KNOWN_OUTAGE_MS &&
      probeWaitMs < timeoutMs;
    // A refusal takes twice the requests of a success, so a slow registry needs a longer probe.
    const limitMs = isProbe ? Math.max(timeoutMs, 2 * budgetMs) : timeoutMs;
    const demand = new SharedDemand(demandOf(scope));
    const result = work(
      createRequestScope({
        deadlineAtMs: startedAtMs + limitMs,
        logFields: scope.logFields,
        demand,
      }),
    );
    result.then(
      () => {
        // The outage lasts while an ordinary attempt would have timed out.
        const atMs = clock.monotonicMs();
        const isTooSlow = isProbe && atMs - startedAtMs > timeoutMs;
        finish(name, key, isTooSlow ? { thrown, atMs } : null);
      },
      (error: unknown) =>
        finish(name, key, { thrown: error, atMs: clock.monotonicMs() }),
    );
    const done = isProbe ? rejectAfter(probeWaitMs, thrown, result) : result;
    const flight = { result, done, demand, startedAtMs };
    flights.set(key, flight);
    return flight;
  }

  function finish(name: string, key: string, failure: Failure | null): void {
    flights.delete(key);
    // Any response ends the outage for all callers, however long they wait.
    if (failure === null || !shouldCacheFailure(failure.thrown)) {
      failures.delete(name);
      return;
    }
    const others = [...(failures.peek(name) ?? [])].filter(
      ([, { thrown }]) =>
        isUnreachable(failure.thrown) || !isUnreachable(thrown),
    );
    failures.set(name, new Map(others).set(key, failure));
  }

  return {
    async share(key, work, scope, hasFallback = false) {
      const { done, startedAtMs } = join(key, work, scope, hasFallback);
      return await awaitBackgroundWork(done, scope, clock, startedAtMs);
    },
    async shareAndRecord(key, work, record, scope, hasFallback) {
      const { done, result, startedAtMs } = join(key, work, scope, hasFallback);
      const both = Promise.all([result.then(record), done]);
      const [recorded] = await awaitBackgroundWork(
        both,
        scope,
        clock,
        startedAtMs,
      );
      return recorded;
    },
  };
}

/**
 * Waits for work that continues after the request has ended.
 * @throws any error from the work; LoaderError resolve-cancelled, still-resolving
 */
export function awaitBackgroundWork<T>(
  work: Promise<T>,
  scope: RequestScope,
  clock: Clock,
  startedAtMs: number = clock.monotonicMs(),
): Promise<T> {
  return awaitInScope(work, scope, clock, (why) => {
    const seconds = Math.round((clock.monotonicMs() - startedAtMs) / 1000);
    throw why === "cancelled"
      ? refuse("resolve-cancelled", "the request was cancelled while waiting")
      : withDetail(
          refuse(
            "still-resolving",
            "it is still being fetched: the request's deadline passed, the download continues in the background",
          ),
          `fetching for ${seconds} s`,
        );
  });
}

/** Settles like `work`, or rejects with `error` after `delayMs`. */
function rejectAfter<T>(
  delayMs: number,
  error: LoaderError,
  work: Promise<T>,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const stopTimer = startTimer(delayMs, () => reject(error));
    work.then(resolve, reject).finally(stopTimer);
  });
}

function isExpectedError(thrown: unknown): boolean {
  return thrown instanceof WasmFunctionError;
}
