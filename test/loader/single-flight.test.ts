import { describe, expect, it, vi } from "vitest";
import { AdmissionError } from "../../src/admission/error.js";
import { LoaderError } from "../../src/loader/error.js";
import { createSingleFlight } from "../../src/loader/single-flight.js";
import type { RequestScope } from "../../src/common/ports.js";
import { createRequestScope } from "../../src/common/request-scope.js";
import { manualClock } from "./store/fixtures.js";

const failure = new LoaderError("module-not-found", "there is none");

describe("loader/single-flight", () => {
  it("runs the work once for concurrent callers with the same key", async () => {
    const { share, works } = flights();

    const first = share("a");
    const second = share("a");
    works[0]?.resolve("result");

    expect(await Promise.all([first, second])).toEqual(["result", "result"]);
    expect(works).toHaveLength(1);
  });

  it("runs work with different keys concurrently", async () => {
    const { share, works } = flights();

    const first = share("a");
    const second = share("b");
    works[1]?.resolve("b's");
    works[0]?.resolve("a's");

    expect(await Promise.all([first, second])).toEqual(["a's", "b's"]);
  });

  it("does not cache successful results", async () => {
    const { share, works } = flights();

    const first = share("a");
    works[0]?.resolve("old");
    await first;
    const second = share("a");
    works[1]?.resolve("new");

    expect(await second).toBe("new");
  });

  it("gives the work its own timeout, regardless of the first caller's deadline", async () => {
    const { share, works, clock } = flights({ budgetMs: 600_000 });
    clock.advance(1_000);

    const waiting = share("a", within(clock, 5));
    const { deadlineAtMs } = works[0]?.scope ?? {};

    await expect(waiting).rejects.toMatchObject({ code: "still-resolving" });
    expect(deadlineAtMs).toBe(601_000);
    expect(works[0]?.scope.cancelled).toBe(false);
  });

  it("reports the elapsed time at a caller's deadline, and lets the work continue", async () => {
    const { share, works, clock } = flights();

    const patient = share("a");
    clock.advance(3_400);
    const hurried = share("a", within(clock, 0));

    await expect(hurried).rejects.toMatchObject({
      name: "LoaderError",
      code: "still-resolving",
      message:
        "it is still being fetched: the request's deadline passed, the download continues in the background",
      detail: "fetching for 3 s",
    });
    works[0]?.resolve("result");
    expect(await patient).toBe("result");
  });

  it("lets a later caller join after the first caller has timed out", async () => {
    const { share, works, clock } = flights();

    await expect(share("a", within(clock, 0))).rejects.toThrow("still being");
    const second = share("a");
    works[0]?.resolve("result");

    expect(await second).toBe("result");
    expect(works).toHaveLength(1);
  });

  it("cancels one caller without affecting the work or other callers", async () => {
    const { share, works } = flights();
    const leaving = createRequestScope({ deadlineAtMs: Infinity });

    const gone = share("a", leaving);
    const staying = share("a");
    leaving.cancel();

    await expect(gone).rejects.toMatchObject({
      name: "LoaderError",
      code: "resolve-cancelled",
      message: "the request was cancelled while waiting",
    });
    expect(works[0]?.scope.cancelled).toBe(false);
    works[0]?.resolve("result");
    expect(await staying).toBe("result");
  });

  it("rejects for an already cancelled caller", async () => {
    const { share } = flights();
    const scope = createRequestScope({ deadlineAtMs: Infinity });
    scope.cancel();

    await expect(share("a", scope)).rejects.toMatchObject({
      code: "resolve-cancelled",
    });
  });

  it("clears a caller's deadline timer when the work completes", async () => {
    const { share, works } = flights();
    vi.useFakeTimers();
    try {
      const waiting = share(
        "a",
        createRequestScope({ deadlineAtMs: 1_000_000 }),
      );
      expect(vi.getTimerCount()).toBe(1);
      works[0]?.resolve("result");
      await waiting;
      await Promise.resolve();

      expect(vi.getTimerCount()).toBe(0);
    } finally {
      vi.useRealTimers();
    }
  });

  it("throws a cached failure to later callers within its TTL", async () => {
    const { share, works, clock } = flights({ failureTtlMs: 5_000 });

    const first = share("a");
    clock.advance(60_000);
    works[0]?.reject(failure);
    await expect(first).rejects.toBe(failure);
    // The TTL starts at the failure, not at the start of the work.
    clock.advance(4_999);

    await expect(share("a")).rejects.toBe(failure);
    expect(works).toHaveLength(1);
  });

  it("runs the work again after a cached failure expires", async () => {
    const { share, works, clock } = flights({ failureTtlMs: 5_000 });

    const first = share("a");
    works[0]?.reject(failure);
    await expect(first).rejects.toBe(failure);
    clock.advance(5_000);
    const second = share("a");
    works[1]?.resolve("result");

    expect(await second).toBe("result");
  });

  it("does not extend a failure's TTL when it is read", async () => {
    const { share, works, clock } = flights({ failureTtlMs: 5_000 });

    const first = share("a");
    works[0]?.reject(failure);
    await expect(first).rejects.toBe(failure);
    clock.advance(4_000);
    await expect(share("a")).rejects.toBe(failure);
    clock.advance(1_000);
    void share("a");

    expect(works).toHaveLength(2);
  });

  it("does not apply a cached failure to other keys", async () => {
    const { share, works } = flights({ failureTtlMs: 5_000 });

    const first = share("a");
    works[0]?.reject(failure);
    await expect(first).rejects.toBe(failure);
    const other = share("b");
    works[1]?.resolve("result");

    expect(await other).toBe("result");
  });

  it("caches an AdmissionError failure", async () => {
    const refusal = new AdmissionError("pull-refused", "not permitted");
    const { share, works } = flights({ failureTtlMs: 5_000 });

    const first = share("a");
    works[0]?.reject(refusal);
    await expect(first).rejects.toBe(refusal);

    await expect(share("a")).rejects.toBe(refusal);
    expect(works).toHaveLength(1);
  });

  it.each([
    { name: "an unexpected error", thrown: new TypeError("x"), ttlMs: 5_000 },
    { name: "any failure when the TTL is 0", thrown: failure, ttlMs: 0 },
  ])("does not cache $name", async ({ thrown, ttlMs }) => {
    const { share, works } = flights({ failureTtlMs: ttlMs });

    const first = share("a");
    const joined = share("a");
    works[0]?.reject(thrown);
    await expect(first).rejects.toBe(thrown);
    await expect(joined).rejects.toBe(thrown);
    void share("a");

    expect(works).toHaveLength(2);
  });

  it("causes no unhandled rejection when work fails after all callers have stopped waiting", async () => {
    const { share, works, clock } = flights();

    await expect(share("a", within(clock, 0))).rejects.toThrow("still being");
    works[0]?.reject(failure);

    // Vitest fails the run on an unhandled rejection.
    await new Promise((resolve) => setImmediate(resolve));
    await expect(share("a")).rejects.toBe(failure);
  });

  it("caches only the last 1000 failures", async () => {
    const { share, works } = flights({ failureTtlMs: 5_000 });
    const flying = share("under way");

    for (let at = 1; at <= 1_001; at++) {
      const failing = share(`${at}`);
      works[at]?.reject(failure);
      await expect(failing).rejects.toBe(failure);
    }

    await expect(share("1001")).rejects.toBe(failure);
    await expect(share("3")).rejects.toBe(failure);
    expect(works).toHaveLength(1_002);
    void share("1");
    expect(works).toHaveLength(1_003);
    // Running work is never evicted, or it would run twice.
    const joined = share("under way");
    expect(works).toHaveLength(1_003);
    works[0]?.resolve("result");
    expect(await Promise.all([flying, joined])).toEqual(["result", "result"]);
  });
});

/** A running job that the test can resolve or reject. */
interface Work {
  readonly scope: RequestScope;
  resolve(result: string): void;
  reject(thrown: unknown): void;
}

function flights({ budgetMs = 10_000, failureTtlMs = 5_000 } = {}) {
  const clock = manualClock();
  const works: Work[] = [];
  const all = createSingleFlight<string>({ budgetMs, failureTtlMs }, clock);
  return {
    clock,
    works,
    share: (
      key: string,
      scope: RequestScope = createRequestScope({ deadlineAtMs: Infinity }),
    ) =>
      all.share(
        key,
        (own) =>
          new Promise((resolve, reject) => {
            works.push({ scope: own, resolve, reject });
          }),
        scope,
      ),
  };
}

function within(
  clock: ReturnType<typeof manualClock>,
  ms: number,
): RequestScope {
  return createRequestScope({ deadlineAtMs: clock.monotonicMs() + ms });
}
