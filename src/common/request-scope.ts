import type {
  Clock,
  Demand,
  LogFields,
  RequestScope,
  RequestObserver,
} from "./ports.js";

/** A request scope that its creator can cancel. */
export interface CancellableScope extends RequestScope {
  /** Cancels the request. Idempotent. */
  cancel(): void;
}

/**
 * Creates a scope that is not yet cancelled. This runs for every request, so it must stay cheap.
 */
export function createRequestScope(options: {
  readonly deadlineAtMs: number;
  /** Default: no fields. */
  readonly logFields?: LogFields;
  readonly demand?: Demand | undefined;
}): CancellableScope {
  return new Scope(
    options.deadlineAtMs,
    options.logFields ?? {},
    options.demand,
  );
}

/**
 * Wraps `scope` with the caller's identity. `logFields` is called only when the fields are read.
 */
export function withLogFields(
  scope: RequestScope,
  logFields: () => LogFields,
  observer?: RequestObserver,
  demand?: Demand,
): RequestScope {
  return new AnnotatedScope(scope, logFields, observer, demand);
}

/**
 * Returns a scope for work that outlives the request: it has no deadline and is never cancelled. It
 * keeps the request's log fields and its `demand` (tenant scheduling state). Use it only for work
 * that has its own timeout.
 */
export function detachedScope({
  demand,
  logFields,
}: RequestScope): RequestScope {
  return createRequestScope({ deadlineAtMs: Infinity, logFields, demand });
}

/** Returns a scope that is cancelled when `signal` is aborted. */
export function scopeFromSignal(
  deadlineAtMs: number,
  signal: AbortSignal,
): RequestScope {
  return {
    logFields: {},
    deadlineAtMs,
    signal,
    get cancelled() {
      return signal.aborted;
    },
    onCancel(listener) {
      const onAbort = (): void => listener();
      signal.addEventListener("abort", onAbort, { once: true });
      return () => signal.removeEventListener("abort", onAbort);
    },
  };
}

/** Node's maximum timer delay. Longer delays are treated as infinite. */
const MAX_TIMER_MS = 2_147_483_647;

/** Calls `fire` after `delayMs`. Returns a function that cancels the timer. */
export function startTimer(delayMs: number, fire: () => void): () => void {
  if (delayMs > MAX_TIMER_MS) return () => undefined;
  const timer = setTimeout(fire, Math.max(0, delayMs));
  return () => {
    clearTimeout(timer);
  };
}

/** Why a request ended early. */
type RequestEnd = "deadline" | "cancelled";

/**
 * Calls `onEnd` once, when the request's deadline passes or it is cancelled. Returns an unsubscribe
 * function. If the request has already ended, `onEnd` is called asynchronously.
 */
export function onRequestEnd(
  scope: RequestScope,
  clock: Pick<Clock, "monotonicMs">,
  onEnd: (why: RequestEnd) => void,
): () => void {
  const stopTimer = startTimer(
    scope.cancelled ? 0 : scope.deadlineAtMs - clock.monotonicMs(),
    () => {
      end(scope.cancelled ? "cancelled" : "deadline");
    },
  );
  const stopListening = scope.onCancel(() => {
    end("cancelled");
  });
  return stop;

  function stop(): void {
    stopTimer();
    stopListening();
  }

  function end(why: RequestEnd): void {
    stop();
    onEnd(why);
  }
}

/**
 * Waits for `work`, which other requests may share, until this request ends.
 * @param onEnd supplies the result, or throws, if the request ends first
 */
export function awaitInScope<T>(
  work: Promise<T>,
  scope: RequestScope,
  clock: Pick<Clock, "monotonicMs">,
  onEnd: (why: RequestEnd) => T,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const stopWatching = onRequestEnd(scope, clock, (why) => {
      unsubscribe();
      // The inner promise turns an exception from `onEnd` into a rejection.
      resolve(new Promise((settle) => settle(onEnd(why))));
    });
    const unsubscribe = onSettled(work, () => {
      stopWatching();
      work.then(resolve, reject);
    });
  });
}

/** Waits for `work`, or rejects with the signal's reason as soon as it is aborted. */
export async function unlessAborted<T>(
  work: Promise<T>,
  signal: AbortSignal,
): Promise<T> {
  let onAbort = (): void => undefined;
  const aborted = new Promise<never>((_, reject) => {
    onAbort = () => reject(signal.reason as Error);
  });
  if (signal.aborted) onAbort();
  signal.addEventListener("abort", onAbort);
  try {
    return await Promise.race([work, aborted]);
  } finally {
    signal.removeEventListener("abort", onAbort);
  }
}

const listenersOf = new WeakMap<Promise<unknown>, Set<() => void>>();

/**
 * Like `then`, but can be unsubscribed, so that a long download does not retain every request that
 * stopped waiting for it.
 */
function onSettled(work: Promise<unknown>, listener: () => void): () => void {
  const listeners = listenersOf.get(work) ?? listenTo(work);
  listeners.add(listener);
  return () => listeners.delete(listener);
}

function listenTo(work: Promise<unknown>): Set<() => void> {
  const listeners = new Set<() => void>();
  listenersOf.set(work, listeners);
  const notify = (): void => {
    listenersOf.delete(work);
    for (const listener of listeners) listener();
  };
  work.then(notify, notify);
  return listeners;
}

/**
 * A class, like other per-request objects, because an object literal with getters takes a
 * microsecond to create.
 */
class AnnotatedScope implements RequestScope {
  readonly observer: RequestObserver | undefined;
  readonly demand: Demand | undefined;
  readonly #scope: RequestScope;
  readonly #logFields: () => LogFields;

  constructor(
    scope: RequestScope,
    logFields: () => LogFields,
    observer?: RequestObserver,
    demand?: Demand,
  ) {
    this.demand = demand;
    this.observer = observer;
    this.#scope = scope;
    this.#logFields = logFields;
  }

  get logFields(): LogFields {
    return this.#logFields();
  }

  get deadlineAtMs(): number {
    return this.#scope.deadlineAtMs;
  }

  get signal(): AbortSignal {
    return this.#scope.signal;
  }

  get cancelled(): boolean {
    return this.#scope.cancelled;
  }

  onCancel(listener: () => void): () => void {
    return this.#scope.onCancel(listener);
  }
}

class Scope implements CancellableScope {
  readonly deadlineAtMs: number;
  readonly logFields: LogFields;
  readonly demand: Demand | undefined;
  cancelled = false;
  /** One entry per subscription, so that a function subscribed twice is called twice. */
  #subscriptions: Set<{ readonly listener: () => void }> | undefined;
  #controller: AbortController | undefined;

  constructor(deadlineAtMs: number, logFields: LogFields, demand?: Demand) {
    this.demand = demand;
    this.deadlineAtMs = deadlineAtMs;
    this.logFields = logFields;
  }

  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController();
      if (this.cancelled) this.#controller.abort();
    }
    return this.#controller.signal;
  }

  onCancel(listener: () => void): () => void {
    if (this.cancelled) return () => undefined;
    const subscription = { listener };
    const subscriptions = (this.#subscriptions ??= new Set());
    subscriptions.add(subscription);
    return () => subscriptions.delete(subscription);
  }

  cancel(): void {
    if (this.cancelled) return;
    this.cancelled = true;
    for (const { listener } of this.#subscriptions ?? []) {
      try {
        listener();
      } catch (thrown) {
        // Like AbortSignal: report the exception asynchronously and still call the other listeners.
        queueMicrotask(() => {
          throw thrown;
        });
      }
    }
    this.#subscriptions = undefined;
    this.#controller?.abort();
  }
}
