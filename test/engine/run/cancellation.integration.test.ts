import { afterAll, beforeAll, describe, expect, it } from "vitest";

import {
  messages,
  runsStarted,
  slotsHeld,
  startEndless,
  startEngine,
  type TestEngine,
} from "../../support/engine.js";

const RUNS = 20;

/** Cancelling a request must free its run slot for a waiting call, whatever the guest is doing. */
describe("engine/run/cancellation", () => {
  let engine: TestEngine;
  beforeAll(async () => {
    engine = await startEngine({ maxConcurrentRuns: 2, engineWorkers: 1 });
  });
  afterAll(() => engine.close());

  it.each([
    ["hostile/loop-run", "a module that loops in wasmfn_run"],
    ["hostile/loop-start", "a module that loops in its start function"],
    ["hostile/log-loop", "a module that logs in a loop"],
    ["hostile/http-loop", "a module that sends HTTP requests in a loop"],
    ["hostile/grow-for-ever", "a module that grows its memory in a loop"],
    ["wasi/poll-hour", "a module that sleeps for an hour"],
    ["wasi/clock-loop", "a module that reads the clock in a loop"],
    ["v2/loop", "a component that loops in run"],
    ["v2/async-spin", "a component that loops in its async callback"],
    ["v2/async-wait-for-ever", "a component that waits forever"],
    ["v2/async-yield-loop", "a component that yields in a loop"],
    ["p2/sleep-hour", "a component that sleeps for an hour"],
  ])("frees the run slot when the caller cancels $1", async (guest) => {
    const lease = await engine.load(guest);
    const blocker = await engine.load("hostile/loop-alloc");
    const quick = await engine.load("v1/hello");

    for (let round = 0; round < RUNS; round++) {
      const holding = startEndless(engine, lease);
      await runsStarted(engine, 1);
      const other = startEndless(engine, blocker);
      await slotsHeld(engine, 2);
      const waiting = engine.run(quick);
      await holding.cancel();
      expect(messages(await waiting)).toEqual(["hello world"]);
      await other.cancel();
      await slotsHeld(engine, 0);
    }

    lease.release();
    blocker.release();
    quick.release();
  });
});
