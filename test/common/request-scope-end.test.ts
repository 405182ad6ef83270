import { getEventListeners } from "node:events";

import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import {
  createRequestScope,
  startTimer,
  awaitInScope,
  onRequestEnd,
} from "../../src/common/request-scope.js";
import { clock, scope } from "../support/engine.js";
import { useFakeTime } from "../engine/fixtures.js";

const LONGEST_TIMER_MS = 2_147_483_647;

beforeEach(useFakeTime);
afterEach(() => {
  vi.useRealTimers();
});

describe("request-scope onRequestEnd", () => {
  it('reports "deadline" when the deadline passes, and not earlier', () => {
    const onEnd = vi.fn();
    onRequestEnd(scope(1_000), clock, onEnd);

    vi.advanceTimersByTime(999);
    expect(onEnd).not.toHaveBeenCalled();
    vi.advanceTimersByTime(1);

    expect(onEnd.mock.calls).toEqual([["deadline"]]);
  });

  it('reports "cancelled" as soon as the signal is aborted', () => {
    const caller = new AbortController();
    const onEnd = vi.fn();
    onRequestEnd(scope(1_000, caller.signal), clock, onEnd);

    caller.abort();

    expect(onEnd.mock.calls).toEqual([["cancelled"]]);
  });

  it('reports "cancelled" for a scope from createRequestScope', () => {
    const caller = createRequestScope({
      deadlineAtMs: clock.monotonicMs() + 1_000,
    });
    const onEnd = vi.fn();
    const lateListener = vi.fn();
    onRequestEnd(caller, clock, onEnd);

    caller.cancel();
    onRequestEnd(caller, clock, lateListener);

    expect(onEnd.mock.calls).toEqual([["cancelled"]]);
    expect(lateListener).not.toHaveBeenCalled();
    vi.advanceTimersByTime(5_000);
    expect(onEnd).toHaveBeenCalledTimes(1);
    expect(lateListener.mock.calls).toEqual([["cancelled"]]);
    expect(vi.getTimerCount()).toBe(0);
  });

  it("calls the listener only once when both the deadline and a cancellation occur", () => {
    const caller = new AbortController();
    const onEnd = vi.fn();
    onRequestEnd(scope(1_000, caller.signal), clock, onEnd);

    caller.abort();
    vi.advanceTimersByTime(5_000);
    const afterDeadline = vi.fn();
    const late = new AbortController();
    onRequestEnd(scope(10, late.signal), clock, afterDeadline);
    vi.advanceTimersByTime(10);
    late.abort();

    expect(onEnd).toHaveBeenCalledTimes(1);
    expect(afterDeadline.mock.calls).toEqual([["deadline"]]);
  });

  it.each([
    {
      name: "an already cancelled request",
      make: () => scope(Infinity, AbortSignal.abort()),
      want: "cancelled",
    },
    {
      name: "a cancelled request whose deadline has also passed",
      make: () => scope(-1, AbortSignal.abort()),
      want: "cancelled",
    },
    {
      name: "a deadline in the past",
      make: () => scope(-1_000),
      want: "deadline",
    },
    {
      name: "a deadline equal to the current time",
      make: () => scope(0),
      want: "deadline",
    },
    {
      name: "a deadline of -Infinity",
      make: () => scope(-Infinity),
      want: "deadline",
    },
  ])("calls the listener asynchronously for $name", ({ make, want }) => {
    const onEnd = vi.fn();

    onRequestEnd(make(), clock, onEnd);

    expect(onEnd).not.toHaveBeenCalled();
    vi.advanceTimersByTime(1);
    expect(onEnd.mock.calls).toEqual([[want]]);
  });

  it('reports "cancelled" when the request is cancelled exactly at its deadline', () => {
    const caller = new AbortController();
    const onEnd = vi.fn();
    onRequestEnd(scope(0, caller.signal), clock, onEnd);

    caller.abort();
    vi.advanceTimersByTime(1);

    expect(onEnd.mock.calls).toEqual([["cancelled"]]);
  });

  it.each([
    { name: "infinite", deadlineMs: Infinity },
    {
      name: "beyond Node's maximum timer delay",
      deadlineMs: LONGEST_TIMER_MS + 1,
    },
  ])("does not fire early when the deadline is $name", ({ deadlineMs }) => {
    const caller = new AbortController();
    const onEnd = vi.fn();
    onRequestEnd(scope(deadlineMs, caller.signal), clock, onEnd);

    vi.advanceTimersByTime(60_000);
    expect(onEnd).not.toHaveBeenCalled();
    caller.abort();

    expect(onEnd.mock.calls).toEqual([["cancelled"]]);
  });

  it("does not call the listener or keep a timer after unsubscribing", () => {
    const caller = new AbortController();
    const onEnd = vi.fn();
    const stop = onRequestEnd(scope(1_000, caller.signal), clock, onEnd);

    stop();
    stop();
    caller.abort();
    vi.advanceTimersByTime(5_000);

    expect(onEnd).not.toHaveBeenCalled();
    expect(vi.getTimerCount()).toBe(0);
  });

  it.each([
    { name: "unsubscribing", end: (stop: () => void) => stop() },
    { name: "the deadline", end: () => vi.advanceTimersByTime(1_000) },
  ])("removes its abort listener after $name", ({ end }) => {
    const caller = new AbortController();
    const stop = onRequestEnd(scope(1_000, caller.signal), clock, vi.fn());
    expect(getEventListeners(caller.signal, "abort")).toHaveLength(1);

    end(stop);

    expect(getEventListeners(caller.signal, "abort")).toHaveLength(0);
  });

  it("clears its timer on cancellation", () => {
    const caller = new AbortController();
    onRequestEnd(scope(1_000, caller.signal), clock, vi.fn());

    caller.abort();

    expect(vi.getTimerCount()).toBe(0);
  });
});

describe("request-scope startTimer", () => {
  it("fires once after its delay", () => {
    const fire = vi.fn();
    startTimer(50, fire);

    vi.advanceTimersByTime(49);
    expect(fire).not.toHaveBeenCalled();
    vi.advanceTimersByTime(1_000);

    expect(fire).toHaveBeenCalledTimes(1);
  });

  it.each([0, -1, -Infinity])(
    "fires on the next tick for a delay of %d",
    (delayMs) => {
      const fire = vi.fn();

      startTimer(delayMs, fire);

      expect(fire).not.toHaveBeenCalled();
      vi.advanceTimersByTime(1);
      expect(fire).toHaveBeenCalledTimes(1);
    },
  );

  it("starts no timer for a delay above Node's maximum", () => {
    startTimer(LONGEST_TIMER_MS, vi.fn());
    expect(vi.getTimerCount()).toBe(1);

    startTimer(LONGEST_TIMER_MS + 1, vi.fn())();
    startTimer(Infinity, vi.fn())();

    expect(vi.getTimerCount()).toBe(1);
  });

  it("does not fire once stopped", () => {
    const fire = vi.fn();

    startTimer(50, fire)();
    vi.advanceTimersByTime(100);

    expect(fire).not.toHaveBeenCalled();
  });
});

describe("request-scope awaitInScope", () => {
  const pending = new Promise<string>(() => undefined);

  it("resolves with the work's result and stops watching the deadline", async () => {
    const onEnd = vi.fn();

    const done = awaitInScope(
      Promise.resolve("it"),
      scope(1_000),
      clock,
      onEnd,
    );

    await expect(done).resolves.toBe("it");
    vi.advanceTimersByTime(1_000);
    expect(onEnd).not.toHaveBeenCalled();
  });

  it("settles with the callback's result or error when the request ends first", async () => {
    const returned = awaitInScope(pending, scope(1_000), clock, (why) => why);
    const thrown = awaitInScope(pending, scope(1_000), clock, (why) => {
      throw new Error(why);
    });

    vi.advanceTimersByTime(1_000);

    await expect(returned).resolves.toBe("deadline");
    await expect(thrown).rejects.toThrow("deadline");
  });
});
