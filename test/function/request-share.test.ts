import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import { stepGroup } from "../../src/common/group.js";
import { RequestShare } from "../../src/function/request-share.js";
import { createRequestMemory } from "../../src/function/server/request-memory.js";
import { clock, scope } from "../support/engine.js";
import { settle, useFakeTime } from "../engine/fixtures.js";

beforeEach(useFakeTime);
afterEach(() => {
  vi.useRealTimers();
});

describe("the share of request memory", () => {
  const MB = 1_000_000;
  const groupOf = (path) => stepGroup({ type: "Path", path }, "App", 0);

  function open({ hasUnreadRequests = true } = {}) {
    const metrics = { runQueued: vi.fn(), waitedFor: vi.fn() };
    const memory = {
      ...createRequestMemory({ maxRequestMemoryBytes: 100 * MB }, clock),
      hasUnreadRequests: () => hasUnreadRequests,
    };
    const share = new RequestShare(memory, clock, metrics);
    const enter = (path, count, within) =>
      Array.from({ length: count }, () => {
        const call = { state: "waits", leave: () => undefined };
        share
          .enter(groupOf(path), 10 * MB, within ?? scope(), () => true)
          .then(
            (leave) => Object.assign(call, { state: "runs", leave }),
            (error) => (call.state = error.message),
          );
        return call;
      });
    return { enter, share, ...metrics };
  }
  const countOf = (calls, state) =>
    calls.filter((call) => call.state.includes(state)).length;

  it("queues a step's calls beyond its share, and starts another step's", async () => {
    const { enter } = open();

    const [flood, other] = [enter("a.wasm", 7), enter("b.wasm", 1)];
    await vi.advanceTimersByTimeAsync(60_000);

    expect([countOf(flood, "runs"), countOf(flood, "waits")]).toEqual([5, 2]);
    expect(other[0].state).toBe("runs");
  });

  it("refuses no call of a step that makes progress, even if the memory is exhausted", async () => {
    const { enter } = open();
    const calls = enter("a.wasm", 20);

    for (const call of calls) {
      await vi.advanceTimersByTimeAsync(4_900);
      call.leave();
    }

    expect(countOf(calls, "runs")).toBe(20);
    expect(vi.getTimerCount()).toBe(0);
  });

  it("refuses the newest calls of a stalled step until others can be read, and names it", async () => {
    const { enter, waitedFor } = open();
    const calls = enter("a.wasm", 10);
    await settle();
    expect(countOf(calls, "waits")).toBe(5);

    await vi.advanceTimersByTimeAsync(5_000);

    expect(countOf(calls.slice(0, 8), "held by")).toBe(0);
    expect(countOf(calls.slice(8), "(held by module a.wasm for App)")).toBe(2);
    expect(waitedFor).toHaveBeenCalledWith(
      "request-memory",
      "module a.wasm for App",
      5,
    );
  });

  it("refuses no call of a stalled step while every request has been read", async () => {
    const { enter } = open({ hasUnreadRequests: false });
    const calls = enter("a.wasm", 10);

    await vi.advanceTimersByTimeAsync(60_000);

    expect(countOf(calls, "held by")).toBe(0);
  });

  it("delays only the runs of a module whose unsent responses exceed the memory", async () => {
    const { runQueued, share } = open();
    const started = [];
    const run = (path) =>
      share
        .waitForResponses(groupOf(path), scope())
        .then(() => started.push(path));
    const sent = [share.chargeResponse(groupOf("a.wasm"), 60 * MB)];
    await run("a.wasm");
    sent.push(share.chargeResponse(groupOf("a.wasm"), 60 * MB));

    void run("a.wasm");
    void run("b.wasm");
    await vi.advanceTimersByTimeAsync(60_000);
    expect(started).toEqual(["a.wasm", "b.wasm"]);
    for (const release of sent) release();
    await settle();

    expect(started).toEqual(["a.wasm", "b.wasm", "a.wasm"]);
    expect(runQueued.mock.calls).toEqual([[60]]);
  });

  it("ends a wait at the request's deadline", async () => {
    const { enter } = open();
    enter("a.wasm", 5);
    const [late] = enter("a.wasm", 1, scope(200));

    await vi.advanceTimersByTimeAsync(200);

    expect(late.state).toMatch(
      /^waiting for request memory .*: deadline exceeded$/u,
    );
  });
});
