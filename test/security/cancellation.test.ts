import { afterAll, beforeAll, describe, expect, it } from "vitest";

import {
  messages,
  startEndless,
  startEngine,
  type TestEngine,
} from "../support/engine.js";

const RUNS = 20;

/** Cancelling a request must free the only run slot, whatever the guest is doing. */
describe("security/cancellation", () => {
  let engine: TestEngine;
  beforeAll(async () => {
    engine = await startEngine({ maxConcurrentRuns: 1 });
  });
  afterAll(() => engine.close());

  it.each([
    "hostile/loop-run",
    "hostile/loop-start",
    "hostile/log-loop",
    "hostile/http-loop",
    "hostile/grow-for-ever",
    "wasi/poll-hour",
    "wasi/clock-loop",
    "v2/loop",
    "v2/async-spin",
    "v2/async-wait-for-ever",
    "v2/async-yield-loop",
    "p2/sleep-hour",
  ])("frees the slot of %s when its caller cancels", async (guest) => {
    const lease = await engine.load(guest);
    const quick = await engine.load("v1/hello");

    for (let round = 0; round < RUNS; round++) {
      const holding = startEndless(engine, lease);
      await new Promise((resolve) => setTimeout(resolve, 15));
      const waiting = engine.run(quick);
      await holding.cancel();
      expect(messages(await waiting)).toEqual(["hello world"]);
    }

    lease.release();
    quick.release();
  });
});
