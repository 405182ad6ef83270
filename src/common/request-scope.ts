import type {
  Clock,
  Demand,
  LogFields,
  RequestScope,
  Witness,
} from "./ports.js";

/** A scope, and how to say that its caller has gone. */
export interface CancellableScope extends RequestScope {
  /** A second call does nothing. */
  cancel(): void;
}

/** The scope of a request whose caller is there. Cheap: every request has one. */
export function createRequestScope(options: {
  readonly deadlineAtMs: number;
  /** None by default. */
  readonly logFields?: LogFields;
  readonly demand?: Demand | undefined;
}): CancellableScope {
  return new Scope(
    options.deadlineAtMs,
    options.logFields ?? {},
    options.demand,
  );
}

/** `scope`, once it is known whose work it is; `logFields` is called when somebody wants to say so. */
export function withLogFields(
  scope: RequestScope,
  logFields: () => LogFields,
  witness?: Witness,
  demand?: Demand,
): RequestScope {
  return new NamedScope(scope, logFields, witness, demand);
}

/**
 * The scope of work that a request asked for and does not end: neither its deadline nor its caller does.
 * It keeps the request's log fields and demand. Only for work that has a time limit of its own.
 */
export function detachedScope({
  demand,
  logFields,
}: RequestScope): RequestScope {
  return createRequestScope({ deadlineAtMs: Infinity, logFields, demand });
}

/** The scope of work whose caller goes away when `signal` is aborted. */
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

/** Node's longest timer; what would fire later is as good as never. */
const MAX_TIMER_MS = 2_147_483_647;

/** Calls `fire` after `delayMs`, unless the function it returns is called before. */
export function startTimer(delayMs: number, fire: () => void): () => void {
  if (delayMs > MAX_TIMER_MS) return () => undefined;
  const timer = setTimeout(fire, Math.max(0, delayMs));
  return () => {
    clearTimeout(timer);
  };
}

/** Why nobody waits for a request any more. */
type RequestEnd = "deadline" | "cancelled";

/**
 * Calls `over` once, when the request's deadline passes or its caller goes away, unless the
 * function it returns is called before. When that has happened already it calls later, too, never
 * from inside.
 */
export function whenOver(
  scope: RequestScope,
  clock: Pick<Clock, "monotonicMs">,
  over: (why: RequestEnd) => void,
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
    over(why);
  }
}

/**
 * Waits for work that others may wait for, too, but no longer than a request lasts.
 * @param over what the wait comes to when the request ends first: it is returned, or thrown
 */
export function untilOver<T>(
  work: Promise<T>,
  scope: RequestScope,
  clock: Pick<Clock, "monotonicMs">,
  over: (why: RequestEnd) => T,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const stopWatching = whenOver(scope, clock, (why) => {
      unsubscribe();
      // What is thrown in there rejects it.
      resolve(new Promise((settle) => settle(over(why))));
    });
    const unsubscribe = onSettled(work, () => {
      stopWatching();
      work.then(resolve, reject);
    });
  });
}

const listenersOf = new WeakMap<Promise<unknown>, Set<() => void>>();

/** Unlike `then`, it can be undone: a long download must not keep every request that has given up on it. */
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

/** A class, as are others that every request has: getters of an object literal cost a microsecond. */
class NamedScope implements RequestScope {
  readonly witness: Witness | undefined;
  readonly demand: Demand | undefined;
  readonly #scope: RequestScope;
  readonly #logFields: () => LogFields;

  constructor(
    scope: RequestScope,
    logFields: () => LogFields,
    witness?: Witness,
    demand?: Demand,
  ) {
    this.demand = demand;
    this.witness = witness;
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
  /** One entry per subscription, so that a function subscribed twice is two. */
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
        // As an AbortSignal does: a fault shows, and keeps nobody else from being told.
        queueMicrotask(() => {
          throw thrown;
        });
      }
    }
    this.#subscriptions = undefined;
    this.#controller?.abort();
  }
}
