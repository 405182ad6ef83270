import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { LoaderError, refuse } from "../../../src/loader/error.js";
import { withResponseTimeout } from "../../../src/loader/transport/response-timeout.js";
import type { Send } from "../../../src/loader/transport/transport.js";
import type { RequestScope } from "../../../src/common/ports.js";
import { createRequestScope } from "../../../src/common/request-scope.js";
import { fakeResponse, scopeWithoutDeadline, get } from "./doubles.js";

const request = get("https://h.test:8443/a?hunter2");
const clock = { nowMs: () => Date.now(), monotonicMs: () => performance.now() };

beforeEach(() => {
  vi.useFakeTimers();
});

afterEach(() => {
  vi.useRealTimers();
});

describe("loader/transport/response-timeout", () => {
  it("times out when no response headers arrive", async () => {
    const send = withResponseTimeout(fakeTransport().send, 30_000, clock);

    const outcome = outcomeOf(send(request, scopeWithoutDeadline()));
    await vi.advanceTimersByTimeAsync(29_999);
    expect(outcome.isSettled).toBe(false);
    await vi.advanceTimersByTimeAsync(1);

    expect(outcome.error).toMatchObject({
      name: "LoaderError",
      code: "registry-unreachable",
      message: "h.test:8443: no response in time",
      detail: "waited 30 s",
      cause: { code: "resolve-cancelled" },
    });
  });

  it("lets the inner transport enforce the caller's deadline when it precedes the timeout", async () => {
    const scope = createRequestScope({
      deadlineAtMs: clock.monotonicMs() + 5_000,
    });
    const server = fakeTransport();

    const outcome = outcomeOf(
      withResponseTimeout(server.send, 30_000, clock)(request, scope),
    );
    await vi.advanceTimersByTimeAsync(60_000);

    expect(outcome.error).toBeUndefined();
    expect(server.scopes.map(({ cancelled }) => cancelled)).toEqual([false]);
    expect(server.scopes[0]?.deadlineAtMs).toBe(scope.deadlineAtMs);
  });

  it("does not time out the body once the headers have arrived", async () => {
    const { send, scopes } = fakeTransport(fakeResponse());

    const response = await withResponseTimeout(
      send,
      30_000,
      clock,
    )(request, scopeWithoutDeadline());
    await vi.advanceTimersByTimeAsync(60_000);

    expect(response.status).toBe(200);
    expect(scopes[0]?.cancelled).toBe(false);
    expect(vi.getTimerCount()).toBe(0);
  });

  it("cancels the body when the caller cancels", async () => {
    const scope = createRequestScope({ deadlineAtMs: Infinity });
    const { send, scopes } = fakeTransport(fakeResponse());

    await withResponseTimeout(send, 30_000, clock)(request, scope);
    scope.cancel();

    expect(scopes[0]?.cancelled).toBe(true);
  });

  it("reports the caller's cancellation as resolve-cancelled, not as a timeout", async () => {
    const scope = createRequestScope({ deadlineAtMs: Infinity });
    const send = withResponseTimeout(fakeTransport().send, 30_000, clock);

    const outcome = outcomeOf(send(request, scope));
    scope.cancel();
    await vi.advanceTimersByTimeAsync(0);

    expect(outcome.error).toMatchObject({ code: "resolve-cancelled" });
    expect(vi.getTimerCount()).toBe(0);
  });

  it("passes on the cancellation if the caller has already cancelled", async () => {
    const scope = createRequestScope({ deadlineAtMs: Infinity });
    scope.cancel();
    const { send, scopes } = fakeTransport();

    const outcome = outcomeOf(
      withResponseTimeout(send, 30_000, clock)(request, scope),
    );
    await vi.advanceTimersByTimeAsync(0);

    expect(scopes[0]?.cancelled).toBe(true);
    expect(outcome.error).toMatchObject({ code: "resolve-cancelled" });
  });

  it.each([
    { name: "a TLS failure", error: new LoaderError("tls-failed", "x") },
    {
      name: "a closed-client error",
      error: new LoaderError("resolve-cancelled", "the client was closed"),
    },
    { name: "an unexpected error", error: new Error("a bug") },
  ])("rethrows $name from the inner transport", async ({ error }) => {
    const send = withResponseTimeout(
      () => Promise.reject(error),
      30_000,
      clock,
    );

    await expect(send(request, scopeWithoutDeadline())).rejects.toBe(error);
    expect(vi.getTimerCount()).toBe(0);
  });

  it("rethrows an unrelated error that occurs after the timeout fires", async () => {
    const reset = new LoaderError("answer-invalid", "h.test: no HTTP");
    const send = withResponseTimeout(
      (_, scope) =>
        new Promise((_resolve, reject) => {
          scope.onCancel(() => {
            reject(reset);
          });
        }),
      30_000,
      clock,
    );

    const outcome = outcomeOf(send(request, scopeWithoutDeadline()));
    await vi.advanceTimersByTimeAsync(30_000);

    expect(outcome.error).toBe(reset);
  });

  it("removes its cancellation listener when the request fails", async () => {
    const { scope, listeners } = countingScope();
    const send = withResponseTimeout(
      () => Promise.reject(new LoaderError("tls-failed", "x")),
      30_000,
      clock,
    );

    await expect(send(request, scope)).rejects.toThrow("x");

    expect(listeners()).toBe(0);
  });

  it("forwards the request and the deadline", async () => {
    const scope = createRequestScope({
      deadlineAtMs: clock.monotonicMs() + 5_000,
    });
    const { send, scopes, requests } = fakeTransport(fakeResponse());

    await withResponseTimeout(send, 30_000, clock)(request, scope);

    expect(requests).toEqual([request]);
    expect(scopes[0]?.deadlineAtMs).toBe(scope.deadlineAtMs);
  });
});

/** A fake transport that returns `response`, or without one hangs until its scope is cancelled. */
function fakeTransport(response?: ReturnType<typeof fakeResponse>) {
  const scopes: RequestScope[] = [];
  const requests: unknown[] = [];
  const send: Send = (sent, scope) => {
    requests.push(sent);
    scopes.push(scope);
    if (response !== undefined) return Promise.resolve(response);
    return new Promise((_, reject) => {
      const onCancel = (): void => {
        reject(refuse("resolve-cancelled", "the request was cancelled"));
      };
      if (scope.cancelled) onCancel();
      scope.onCancel(onCancel);
    });
  };
  return { send, scopes, requests };
}

/** Tracks a promise's state without awaiting it. */
function outcomeOf(work: Promise<unknown>) {
  const outcome: { isSettled: boolean; error: unknown } = {
    isSettled: false,
    error: undefined,
  };
  work.then(
    () => {
      outcome.isSettled = true;
    },
    (thrown: unknown) => {
      outcome.isSettled = true;
      outcome.error = thrown;
    },
  );
  return outcome;
}

/** A scope that counts its cancellation listeners. */
function countingScope() {
  let count = 0;
  const scope: RequestScope = {
    deadlineAtMs: Infinity,
    signal: new AbortController().signal,
    cancelled: false,
    onCancel() {
      count += 1;
      return () => {
        count -= 1;
      };
    },
  };
  return { scope, listeners: () => count };
}
