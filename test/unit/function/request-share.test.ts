import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import { stepGroup } from "../../../src/common/group.js";
import { RequestShare } from "../../../src/function/request-share.js";
import { clock, scope } from "../../support/engine.js";
import { settle, useFakeTime } from "../engine/fixtures.js";

beforeEach(useFakeTime);
afterEach(() => {
  vi.useRealTimers();
});

describe("the share of request memory", () => {
  function open() {
    const waitedFor = vi.fn();
    const share = new RequestShare(100, clock, { waitedFor });
    const enter = (path, count, within = scope()) =>
      Array.from({ length: count }, () => {
        const call = { state: "waits", leave: () => undefined };
        share
          .enter(stepGroup({ type: "Path", path }, "App", 0), 10, within)
          .then(
            (leave) => Object.assign(call, { state: "runs", leave }),
            (error) => (call.state = error.message),
          );
        return call;
      });
    return { enter, waitedFor };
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
      await vi.advanceTimersByTimeAsync(900);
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

    await vi.advanceTimersByTimeAsync(1_000);

    expect(countOf(calls.slice(0, 8), "held by")).toBe(0);
    expect(countOf(calls.slice(8), "(held by module a.wasm for App)")).toBe(2);
    expect(waitedFor).toHaveBeenCalledWith(
      "request-memory",
      "module a.wasm for App",
      1,
    );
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
