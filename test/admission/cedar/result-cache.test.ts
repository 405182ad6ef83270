import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import {
  createResultCache,
  type CacheLimits,
  type Cacheable,
} from "../../../src/admission/cedar/result-cache.js";
import { AdmissionError } from "../../../src/admission/error.js";
import {
  type CancellableScope,
  createRequestScope,
} from "../../../src/common/request-scope.js";

beforeEach(() => {
  vi.useFakeTimers();
});
afterEach(() => {
  vi.useRealTimers();
});

describe("admission/cedar/result-cache", () => {
  it("computes each key once", async () => {
    const { recall: get, done } = open();

    await expect(get("a")).resolves.toEqual({ text: "a 1" });
    await expect(get("a")).resolves.toEqual({ text: "a 1" });
    await expect(get("b")).resolves.toEqual({ text: "b 2" });
    expect(done).toEqual(["a", "b"]);
  });

  it("shares a computation between concurrent callers", async () => {
    const { memory: cache } = open();
    const { begin, finish } = slowWork();

    const both = [
      cache.getOrCompute("a", begin, null),
      cache.getOrCompute("a", begin, null),
    ];
    finish("done");

    await expect(Promise.all(both)).resolves.toEqual([
      { text: "done" },
      { text: "done" },
    ]);
    expect(begin).toHaveBeenCalledTimes(1);
  });

  it("keeps sharing a computation in flight when other keys fill the cache", async () => {
    const { memory: cache, recall: get } = open({ maxKeys: 1 });
    const { begin, finish } = slowWork();

    const first = cache.getOrCompute("slow", begin, null);
    for (const key of ["a", "b", "c"]) await get(key);
    const second = cache.getOrCompute("slow", begin, null);
    finish("done");

    await expect(first).resolves.toEqual({ text: "done" });
    await expect(second).resolves.toEqual({ text: "done" });
    expect(begin).toHaveBeenCalledTimes(1);
  });

  describe("when a request ends before its computation", () => {
    const DEADLINE = new AdmissionError(
      "policy-unavailable",
      "waiting for the policy engine: deadline exceeded",
    );
    const CANCELLED = new AdmissionError(
      "policy-unavailable",
      "waiting for the policy engine: the caller cancelled the request",
    );

    it.each([
      {
        name: "the deadline passes",
        end: () => vi.advanceTimersByTime(1),
        want: DEADLINE,
      },
      {
        name: "the caller cancels",
        end: (scope: CancellableScope) => {
          scope.cancel();
        },
        want: CANCELLED,
      },
    ])("rejects only for that request if $name", async ({ end, want }) => {
      const { memory: cache, now } = open();
      const { begin, drop, finish } = slowWork();
      const scope = createRequestScope({ deadlineAtMs: now() + 1_000 });
      const leaving = cache.getOrCompute("a", begin, scope);
      const staying = cache.getOrCompute(
        "a",
        begin,
        createRequestScope({ deadlineAtMs: now() + 9_000 }),
      );

      vi.advanceTimersByTime(999);
      end(scope);
      await expect(leaving).rejects.toThrow(want);
      expect(drop).not.toHaveBeenCalled();
      finish("done");

      await expect(staying).resolves.toEqual({ text: "done" });
      expect(begin).toHaveBeenCalledTimes(1);
      expect(vi.getTimerCount()).toBe(0);
    });

    it("drops a queued computation that has no other waiter", async () => {
      const { memory: cache, recall: get } = open();
      const { begin, drop } = slowWork();
      const scopes = [1, 2].map(() =>
        createRequestScope({ deadlineAtMs: Infinity }),
      );
      const waits = scopes.map((scope) =>
        cache.getOrCompute("a", begin, scope),
      );

      for (const scope of scopes) scope.cancel();
      for (const wait of waits) await expect(wait).rejects.toThrow(CANCELLED);

      expect(drop).toHaveBeenCalledTimes(1);
      await expect(get("a")).resolves.toEqual({ text: "a 1" });
    });

    it("still caches a running computation that has no other waiter", async () => {
      const { memory: cache } = open();
      const { begin, drop, finish } = slowWork();
      drop.mockReturnValue(false);
      const scope = createRequestScope({ deadlineAtMs: Infinity });
      const wait = cache.getOrCompute("a", begin, scope);
      scope.cancel();
      await expect(wait).rejects.toThrow(CANCELLED);

      const joined = cache.getOrCompute("a", begin, null);
      finish("done");

      await expect(joined).resolves.toEqual({ text: "done" });
      await expect(cache.getOrCompute("a", begin, null)).resolves.toEqual({
        text: "done",
      });
      expect(begin).toHaveBeenCalledTimes(1);
    });

    it("ignores a later failure of the computation", async () => {
      const { memory: cache } = open();
      const { begin, drop, fail } = slowWork();
      drop.mockReturnValue(false);
      const scope = createRequestScope({ deadlineAtMs: Infinity });
      const wait = cache.getOrCompute("a", begin, scope);

      scope.cancel();
      fail(new Error("no"));

      await expect(wait).rejects.toThrow(CANCELLED);
    });

    it.each([
      {
        name: "its deadline has already passed",
        isCancelled: false,
        want: DEADLINE,
      },
      { name: "it is already cancelled", isCancelled: true, want: CANCELLED },
    ])(
      "serves no cached value and starts nothing if $name",
      async ({ isCancelled, want }) => {
        const { memory: cache, recall: get, now } = open();
        const { begin } = slowWork();
        const scope = createRequestScope({
          deadlineAtMs: isCancelled ? Infinity : now(),
        });
        if (isCancelled) scope.cancel();
        await get("known");

        await expect(cache.getOrCompute("a", begin, scope)).rejects.toThrow(
          want,
        );
        await expect(cache.getOrCompute("known", begin, scope)).rejects.toThrow(
          want,
        );
        expect(begin).not.toHaveBeenCalled();
      },
    );
  });

  it("retries a computation that failed", async () => {
    const { memory: cache, recall: get } = open();

    await expect(
      cache.getOrCompute(
        "a",
        () => ({
          result: Promise.reject(new Error("no")),
          drop: () => false,
        }),
        null,
      ),
    ).rejects.toThrow("no");
    await expect(get("a")).resolves.toEqual({ text: "a 1" });
  });

  it("expires a value after its TTL", async () => {
    const { recall: get } = open();

    await get("a", 1_000);
    vi.advanceTimersByTime(999);
    await expect(get("a")).resolves.toEqual({ text: "a 1" });
    vi.advanceTimersByTime(1);
    await expect(get("a")).resolves.toEqual({ text: "a 2" });
  });

  it("does not cache a value with TTL 0", async () => {
    const { recall: get } = open();

    await get("a", 0);

    await expect(get("a")).resolves.toEqual({ text: "a 2" });
  });

  it("does not expire a newer value when an evicted value's TTL ends", async () => {
    const { recall: get } = open({ maxKeys: 1 });

    await get("a", 1_000);
    await get("b");
    await get("a");
    vi.advanceTimersByTime(1_000);

    await expect(get("a")).resolves.toEqual({ text: "a 3" });
  });

  it("evicts the least recently used key beyond maxKeys", async () => {
    const { recall: get, done } = open({ maxKeys: 2 });

    for (const key of ["a", "b", "a", "c", "a", "b"]) await get(key);

    expect(done).toEqual(["a", "b", "c", "b"]);
  });

  it("evicts keys when their total length exceeds maxChars", async () => {
    const { recall: get, done } = open({ maxChars: 10 });

    for (const key of ["aaaa", "bbbb", "cccc", "bbbb", "aaaa"]) await get(key);

    expect(done).toEqual(["aaaa", "bbbb", "cccc", "aaaa"]);
  });

  it("includes the size of values in maxChars", async () => {
    const { recall: get, done } = open({
      maxChars: 10,
      charsOf: ({ text }) => (text.startsWith("large") ? 5 : 0),
    });

    for (const key of ["ab", "large", "ab", "large"]) await get(key);

    expect(done).toEqual(["ab", "large", "large"]);
  });

  it("does not cache a key that alone exceeds maxChars", async () => {
    const { recall: get, done } = open({ maxChars: 10 });

    for (const key of ["a", "x".repeat(10), "x".repeat(10), "a", ""])
      await get(key);

    expect(done).toEqual(["a", "x".repeat(10), "x".repeat(10), ""]);
  });
});

function slowWork() {
  let finish: (text: string) => void = () => undefined;
  let fail: (error: Error) => void = () => undefined;
  const result = new Promise<Cacheable<Value>>((resolve, reject) => {
    finish = (text) => resolve({ value: { text }, ttlMs: null });
    fail = reject;
  });
  const drop = vi.fn(() => true);
  return { begin: vi.fn(() => ({ result, drop })), drop, finish, fail };
}

interface Value {
  readonly text: string;
}

function open(limits: Partial<CacheLimits<Value>> = {}) {
  const now = () => performance.now();
  const cache = createResultCache<Value>(
    { maxKeys: 100, maxChars: 100, ...limits },
    now,
  );
  const done: string[] = [];
  const get = (key: string, ttlMs: number | null = null) =>
    cache.getOrCompute(
      key,
      () => {
        done.push(key);
        const value = { text: `${key} ${done.length}` };
        return {
          result: Promise.resolve({ value, ttlMs }),
          drop: () => false,
        };
      },
      null,
    );
  return { memory: cache, recall: get, done, now };
}
