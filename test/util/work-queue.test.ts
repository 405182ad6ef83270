import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import { RequestDemand, SharedDemand } from "../../src/common/demand.js";
import { WorkQueue } from "../../src/util/work-queue.js";
import { clock } from "../support/engine.js";
import { settle, useFakeTime } from "../engine/fixtures.js";

beforeEach(useFakeTime);
afterEach(() => {
  vi.useRealTimers();
});

/** A queue that runs one job at a time. */
function open() {
  const queue = new WorkQueue(
    (_, running) => (running.length === 0 ? "start" : "skip"),
    clock,
  );
  const events = [];
  const ends = [];
  return {
    events,
    enter(name, demand = new RequestDemand(name[0]), signal?) {
      void queue.enter(name, demand, signal).then((turn) => {
        events.push(turn.kind === "started" ? name : `${name} ${turn.kind}`);
        if (turn.kind === "started") ends.push(turn.end);
      });
    },
    async drain() {
      for (await settle(); ends.length > 0; await settle()) ends.shift()();
    },
  };
}

describe("WorkQueue", () => {
  it("schedules tenants round-robin, and each tenant's jobs in FIFO order", async () => {
    const { drain, enter, events } = open();
    for (const name of ["a1", "a2", "a3", "b1", "b2", "c1"]) enter(name);

    await drain();

    expect(events).toEqual(["a1", "b1", "c1", "a2", "b2", "a3"]);
  });

  it("drops a job that is cancelled while it waits", async () => {
    const { drain, enter, events } = open();
    const controller = new AbortController();
    enter("a1");
    enter("a2", undefined, controller.signal);
    enter("a3");

    controller.abort();
    await drain();

    expect(events).toEqual(["a1", "a2 dropped", "a3"]);
  });

  it("runs a shared job at its earliest position in any tenant's queue", async () => {
    const { drain, enter, events } = open();
    const shared = new SharedDemand(new RequestDemand("a"));
    for (const name of ["a1", "a2", "a3"]) enter(name);
    enter("shared", shared);

    shared.join(new RequestDemand("victim"));
    await drain();

    expect(events.indexOf("shared")).toBeLessThan(events.indexOf("a3"));
    expect(events).toHaveLength(4);
  });

  it("drops work two minutes after the last request that needed it", async () => {
    const { enter, events } = open();
    const [first, retry] = [new RequestDemand("b"), new RequestDemand("b")];
    const demand = new SharedDemand(first);
    enter("a1");
    enter("b1", demand);
    enter("c1");
    first.end(clock.monotonicMs());

    await vi.advanceTimersByTimeAsync(100_000);
    demand.join(retry);
    retry.end(clock.monotonicMs());
    await vi.advanceTimersByTimeAsync(119_000);
    expect(events).toEqual(["a1"]);
    await vi.advanceTimersByTimeAsync(1_000);

    expect(events).toEqual(["a1", "b1 dropped"]);
  });

  it("accepts a tenant's work while another tenant's queue is full", async () => {
    const { drain, enter, events } = open();
    for (let index = 0; index <= 65; index++) enter(`a${index}`);
    enter("b1");

    await drain();

    expect(events.slice(0, 3)).toEqual(["a0", "a65 full", "b1"]);
    expect(vi.getTimerCount()).toBe(0);
  });
});
