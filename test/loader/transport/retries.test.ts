import { describe, expect, it, afterEach, beforeEach, vi } from "vitest";
import { LoaderError } from "../../../src/loader/error.js";
import { withRetries, sleep } from "../../../src/loader/transport/retries.js";
import type {
  HttpResponse,
  Send,
} from "../../../src/loader/transport/transport.js";
import { createRequestScope } from "../../../src/common/request-scope.js";
import { fakeResponse, get, scriptedSend } from "./doubles.js";

const unreachable = new LoaderError("registry-unreachable", "h.test: reset");
const YEAR_2000_MS = Date.UTC(2000, 0, 1);

describe("loader/transport/retries", () => {
  it.each([408, 500, 502, 503, 504])(
    "retries after HTTP %d",
    async (status) => {
      const first = fakeResponse({ status });
      const last = fakeResponse();

      const { result, pausesMs } = await run([first, last]);

      expect(result).toBe(last);
      expect(first.discards).toBe(1);
      expect(last.discards).toBe(0);
      expect(pausesMs).toEqual([150]);
    },
  );

  it("retries after a connection failure", async () => {
    const last = fakeResponse();

    expect((await run([unreachable, last])).result).toBe(last);
  });

  it.each([200, 302, 400, 401, 404, 410, 429, 501, 505])(
    "does not retry after HTTP %d",
    async (status) => {
      const first = fakeResponse({ status });

      expect((await run([first])).result).toBe(first);
      expect(first.discards).toBe(0);
    },
  );

  it.each([
    new LoaderError("tls-failed", "x"),
    new LoaderError("resolve-cancelled", "x"),
    new LoaderError("answer-invalid", "x"),
    new Error("a bug"),
  ])("does not retry after %s", async (error) => {
    await expect(run([error])).rejects.toBe(error);
  });

  it.each(["POST", "PATCH"] as const)(
    "does not retry a %s request",
    async (method) => {
      const first = fakeResponse({ status: 503 });

      expect((await run([first], { method })).result).toBe(first);
      await expect(run([unreachable], { method })).rejects.toBe(unreachable);
    },
  );

  it("does not retry a request with skipRetry", async () => {
    const first = fakeResponse({ status: 503 });
    const send = withRetries(scriptedSend(first), {
      clock: { nowMs: () => 0, monotonicMs: () => 0 },
      sleep: () => Promise.resolve(),
      random: () => 0,
    });

    const result = await send(
      get("https://h.test/a", { skipRetry: true }),
      createRequestScope({ deadlineAtMs: Infinity }),
    );

    expect(result).toBe(first);
  });

  it.each(["HEAD", "PUT"] as const)("retries a %s request", async (method) => {
    const last = fakeResponse();

    expect((await run([unreachable, last], { method })).result).toBe(last);
  });

  it("returns the response or throws the error of the third attempt", async () => {
    const bad = () => fakeResponse({ status: 503 });
    const third = bad();

    const { result, pausesMs } = await run([bad(), unreachable, third]);

    expect(result).toBe(third);
    expect(third.discards).toBe(0);
    expect(pausesMs).toEqual([150, 300]);
    await expect(run([bad(), bad(), unreachable])).rejects.toBe(unreachable);
  });

  it.each([
    {
      name: "half of the backoff at the lowest jitter",
      random: 0,
      want: [100, 200],
    },
    {
      name: "the full backoff at the highest jitter",
      random: 1,
      want: [200, 400],
    },
  ])("waits for $name", async ({ random, want }) => {
    const { pausesMs } = await run([unreachable, unreachable, fakeResponse()], {
      random,
    });

    expect(pausesMs).toEqual(want);
  });

  it.each([
    { retryAfter: "2", want: 2_000 },
    { retryAfter: "60", want: 60_000 },
    { retryAfter: "Sat, 01 Jan 2000 00:00:30 GMT", want: 30_000 },
    { retryAfter: "0", want: 150 },
    { retryAfter: "Fri, 31 Dec 1999 23:59:59 GMT", want: 150 },
    { retryAfter: "nonsense", want: 150 },
  ])(
    "waits for the longer of the backoff and Retry-After: $retryAfter",
    async ({ retryAfter, want }) => {
      const busy = fakeResponse({
        status: 503,
        headers: { "retry-after": [retryAfter] },
      });

      expect((await run([busy, fakeResponse()])).pausesMs).toEqual([want]);
    },
  );

  it("does not retry when Retry-After exceeds one minute", async () => {
    const busy = fakeResponse({
      status: 429,
      headers: { "retry-after": ["61"] },
    });

    const { result, pausesMs } = await run([busy]);

    expect(result).toBe(busy);
    expect(pausesMs).toEqual([]);
  });

  it.each([
    {
      name: "retries when the Retry-After delay fits within the deadline",
      leftMs: 2_100,
      wantPausesMs: [2_000],
    },
    {
      name: "does not retry when the Retry-After delay does not fit within the deadline",
      leftMs: 2_099,
      wantPausesMs: [],
    },
  ])("$name", async ({ leftMs, wantPausesMs }) => {
    const busy = fakeResponse({
      status: 429,
      headers: { "retry-after": ["2"] },
    });

    const { result, pausesMs } = await run([busy, fakeResponse()], {
      leftMs,
    });

    expect(pausesMs).toEqual(wantPausesMs);
    expect(result.status).toBe(wantPausesMs.length === 0 ? 429 : 200);
    expect(busy.discards).toBe(wantPausesMs.length);
  });

  it("does not retry when the deadline is too close", async () => {
    await expect(run([unreachable], { leftMs: 249 })).rejects.toBe(unreachable);
  });

  it("retries a connection failure only if it took less than 2 s", async () => {
    const last = fakeResponse();

    await expect(run([unreachable, last], { attemptMs: 2_000 })).rejects.toBe(
      unreachable,
    );
    expect((await run([unreachable, last], { attemptMs: 1_999 })).result).toBe(
      last,
    );
  });

  it("retries a retryable status however long the response took", async () => {
    const last = fakeResponse();

    const { result } = await run([fakeResponse({ status: 503 }), last], {
      attemptMs: 10_000,
    });

    expect(result).toBe(last);
  });

  it("stops when cancelled during the backoff", async () => {
    const cancelled = new LoaderError("resolve-cancelled", "x");

    await expect(run([unreachable], { sleepFails: cancelled })).rejects.toBe(
      cancelled,
    );
  });
});

async function run(
  script: readonly (HttpResponse | Error)[],
  options: {
    method?: "HEAD" | "PATCH" | "POST" | "PUT";
    leftMs?: number;
    random?: number;
    sleepFails?: Error;
    attemptMs?: number;
  } = {},
): Promise<{ result: HttpResponse; pausesMs: number[] }> {
  const { method = "GET", leftMs = Infinity, random = 0.5 } = options;
  const { attemptMs = 0 } = options;
  const startMs = 5_000;
  let nowMs = startMs;
  const pausesMs: number[] = [];
  const scope = createRequestScope({ deadlineAtMs: startMs + leftMs });
  const send = scriptedSend(...script);
  const request = get("https://h.test/a", { method });
  const slowSend: Send = (...args) => {
    nowMs += attemptMs;
    return send(...args);
  };
  const result = await withRetries(slowSend, {
    clock: { nowMs: () => YEAR_2000_MS, monotonicMs: () => nowMs },
    sleep(ms, given) {
      expect(given).toBe(scope);
      pausesMs.push(ms);
      nowMs += ms;
      return options.sleepFails === undefined
        ? Promise.resolve()
        : Promise.reject(options.sleepFails);
    },
    random: () => random,
  })(request, scope);
  for (const sent of send.requests) expect(sent).toBe(request);
  return { result, pausesMs };
}

describe("loader/transport/retries sleep", () => {
  beforeEach(() => {
    vi.useFakeTimers();
  });
  afterEach(() => {
    vi.useRealTimers();
  });

  it("resolves after the given time", async () => {
    const scope = createRequestScope({ deadlineAtMs: Infinity });
    let isOver = false;
    const waiting = sleep(1_000, scope).then(() => {
      isOver = true;
    });

    await vi.advanceTimersByTimeAsync(999);
    expect(isOver).toBe(false);
    await vi.advanceTimersByTimeAsync(1);
    await waiting;
  });

  it("rejects on cancellation and clears its timer", async () => {
    const scope = createRequestScope({ deadlineAtMs: Infinity });
    const waiting = sleep(1_000, scope);

    scope.cancel();

    await expect(waiting).rejects.toMatchObject({ code: "resolve-cancelled" });
    expect(vi.getTimerCount()).toBe(0);
  });

  it("rejects immediately if the request is already cancelled", async () => {
    const scope = createRequestScope({ deadlineAtMs: Infinity });
    scope.cancel();

    await expect(sleep(1_000, scope)).rejects.toMatchObject({
      code: "resolve-cancelled",
    });
    expect(vi.getTimerCount()).toBe(0);
  });

  it("removes its cancellation listener when it resolves", async () => {
    const unsubscribe = vi.fn();
    const scope = {
      ...createRequestScope({ deadlineAtMs: Infinity }),
      cancelled: false,
      onCancel: () => unsubscribe,
    };
    const waiting = sleep(1, scope);

    await vi.advanceTimersByTimeAsync(1);
    await waiting;

    expect(unsubscribe).toHaveBeenCalledOnce();
  });
});
