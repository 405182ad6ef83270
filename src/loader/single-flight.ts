import { demandOf, SharedDemand } from "../common/demand.js";
import { WasmFunctionError } from "../common/errors.js";
import type { Clock, RequestScope } from "../common/ports.js";
import { createRequestScope, awaitInScope } from "../common/request-scope.js";
import { refuse, withDetail } from "./error.js";

/** Single-flight: concurrent calls with the same key share one execution. */
export interface SingleFlight<T> {
  /**
   * Joins the running work for `key`, or starts it. The work has its own timeout and continues
   * after all callers have stopped waiting, so that the next request benefits from it. Its log
   * lines carry the fields of the request that started it. A failure is cached briefly and thrown
   * to later callers.
   * @throws any error from `work`; LoaderError resolve-cancelled, still-resolving
   */
  share(
    key: string,
    work: (scope: RequestScope) => Promise<T>,
    scope: RequestScope,
  ): Promise<T>;
}

/** The timeout for the work, and which failures are cached for how long. */
export interface SingleFlightOptions {
  readonly budgetMs: number;
  readonly failureTtlMs: number;
  /** Whether to cache a failure. By default, every WasmFunctionError is cached. */
  readonly shouldCacheFailure?: (thrown: unknown) => boolean;
}

interface Flight<T> {
  readonly done: Promise<T>;
  readonly demand: SharedDemand;
  readonly startedAtMs: number;
  /** When the cached failure expires; null if the work has not failed. */
  failedUntilMs: number | null;
}

/**
 * Long enough to reduce load on a failing server, and short enough to notice its recovery quickly.
 */
export const FAILURE_TTL_MS = 5_000;
const MAX_ENTRIES = 1_000;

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

  function start(
    key: string,
    work: (scope: RequestScope) => Promise<T>,
    scope: RequestScope,
  ): Flight<T> {
    const demand = new SharedDemand(demandOf(scope));
    const startedAtMs = clock.monotonicMs();
    const workScope = createRequestScope({
      deadlineAtMs: startedAtMs + budgetMs,
      logFields: scope.logFields,
      demand,
    });
    const flight: Flight<T> = {
      done: work(workScope),
      demand,
      startedAtMs,
      failedUntilMs: null,
    };
    flights.set(key, flight);
    flight.done.then(
      () => flights.delete(key),
      (thrown: unknown) => {
        if (!shouldCacheFailure(thrown)) {
          flights.delete(key);
          return;
        }
        flight.failedUntilMs = clock.monotonicMs() + failureTtlMs;
        evictFailures();
      },
    );
    return flight;
  }

  function find(key: string): Flight<T> | undefined {
    const flight = flights.get(key);
    const until = flight?.failedUntilMs ?? null;
    if (until === null || until > clock.monotonicMs()) return flight;
    flights.delete(key);
    return undefined;
  }

  /**
   * Bounds the number of cached failures, so that deliberately failing requests cannot exhaust
   * memory.
   */
  function evictFailures(): void {
    if (flights.size <= MAX_ENTRIES) return;
    for (const [key, { failedUntilMs }] of flights) {
      if (flights.size <= MAX_ENTRIES) return;
      if (failedUntilMs !== null) flights.delete(key);
    }
  }

  return {
    async share(key, work, scope) {
      const { demand, done, startedAtMs } =
        find(key) ?? start(key, work, scope);
      demand.join(demandOf(scope));
      return await awaitInScope(done, scope, clock, (why) => {
        const seconds = Math.round((clock.monotonicMs() - startedAtMs) / 1000);
        throw why === "cancelled"
          ? refuse(
              "resolve-cancelled",
              "the request was cancelled while waiting",
            )
          : withDetail(
              refuse(
                "still-resolving",
                "it is still being fetched: the request's deadline passed, the download continues in the background",
              ),
              `fetching for ${seconds} s`,
            );
      });
    },
  };
}

function isExpectedError(thrown: unknown): boolean {
  return thrown instanceof WasmFunctionError;
}
