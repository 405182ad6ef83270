import { LRUCache } from "lru-cache";

import type { RequestScope } from "../../common/ports.js";
import { waitWithin, requestEndedError } from "./worker/wait.js";

/** A computed value and how long it may be cached. */
export interface Cacheable<T> {
  readonly value: T;
  /** `null` = no expiry, 0 = do not cache. */
  readonly ttlMs: number | null;
}

/** A queued or running computation. */
export interface Work<T> {
  readonly result: Promise<Cacheable<T>>;
  /**
   * Cancels the computation if it has not started; `result` then never settles. Returns false if it
   * has started.
   */
  readonly drop: () => boolean;
}

/** An LRU cache that shares concurrent computations of the same key (single-flight). */
export interface ResultCache<T> {
  /**
   * Returns the cached value for `key`, or computes it. Concurrent callers share one computation,
   * which is cancelled if all callers stop waiting before it starts. Failures are not cached.
   * @param waiter the function request that waits for the value; null = no deadline
   * @throws AdmissionError policy-unavailable when the waiter's request has ended, or ends first
   */
  getOrCompute(
    key: string,
    begin: () => Work<T>,
    waiter: RequestScope | null,
  ): Promise<T>;
}

export interface CacheLimits<T> {
  readonly maxKeys: number;
  /** The maximum total size, in UTF-16 code units, of all keys plus `charsOf` of all values. */
  readonly maxChars: number;
  /** The size of a value; default 0. */
  readonly charsOf?: (value: T) => number;
}

/** Evicts the least recently used values. Computations in flight are never evicted. */
export function createResultCache<T extends object>(
  limits: CacheLimits<T>,
  monotonicMs: () => number,
): ResultCache<T> {
  const values = new LRUCache<string, T>({
    maxSize: limits.maxChars,
    sizeCalculation: (value, key) =>
      key.length + (limits.charsOf?.(value) ?? 0) + 1,
  });
  const inFlight = new Map<string, SharedWork<T>>();

  function start(key: string, begin: () => Work<T>): SharedWork<T> {
    const { result, drop } = begin();
    const value = result.then((computed) => {
      inFlight.delete(key);
      store(key, computed);
      return computed.value;
    });
    value.catch(() => inFlight.delete(key));
    const shared = { value, drop, waiters: 0 };
    inFlight.set(key, shared);
    return shared;
  }

  function store(key: string, { value, ttlMs }: Cacheable<T>): void {
    if (ttlMs === 0) return;
    values.set(key, value);
    // The `max` option would allocate every slot in advance.
    if (values.size > limits.maxKeys) values.pop();
    if (ttlMs === null) return;
    setTimeout(() => {
      if (values.peek(key) === value) values.delete(key);
    }, ttlMs).unref();
  }

  return {
    getOrCompute(key, begin, waiter) {
      // Also for a cached value, because one request's check can need a million of them.
      const endedError =
        waiter === null ? null : requestEndedError(waiter, monotonicMs);
      if (endedError !== null) return Promise.reject(endedError);
      const value = values.get(key);
      if (value !== undefined) return Promise.resolve(value);
      const shared = inFlight.get(key) ?? start(key, begin);
      shared.waiters += 1;
      if (waiter === null) return shared.value;
      return waitWithin(shared.value, waiter, monotonicMs, () => {
        shared.waiters -= 1;
        if (shared.waiters === 0 && shared.drop()) inFlight.delete(key);
      });
    },
  };
}

interface SharedWork<T> {
  readonly value: Promise<T>;
  readonly drop: () => boolean;
  /** The number of callers currently waiting. */
  waiters: number;
}
