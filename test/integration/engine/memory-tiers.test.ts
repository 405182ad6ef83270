import { afterEach, beforeEach, describe, expect, it } from "vitest";

import {
  messages,
  MiB,
  startEndless,
  startEngine,
} from "../../support/engine.js";
import { recordingMetrics } from "../../unit/function/fixtures.js";

describe("memory tiers", () => {
  let engine;
  let metrics;
  beforeEach(async () => {
    metrics = recordingMetrics();
    engine = await startEngine({ maxTotalRunMemoryBytes: 1024 * MiB, metrics });
  });
  afterEach(() => engine.close());
  const count = (prefix) =>
    metrics.counted.filter((event) => event.startsWith(prefix)).length;

  it.each([
    { name: "tenants", tenants: ["a", "a", "b", "b", "c", "c"] },
    { name: "the platform", tenants: Array.from({ length: 6 }) },
  ])(
    "reserves less than the memory limit for small runs of $name",
    async ({ tenants }) => {
      const sleeper = await engine.load("wasi/poll-hour");
      const memoryBytes = 512 * MiB;

      const runs = tenants.map((tenant) =>
        startEndless(engine, sleeper, { memoryBytes, tenant }),
      );

      await expect.poll(() => engine.runsInFlight()).toBe(6);
      await Promise.all(runs.map((run) => run.cancel()));
    },
  );

  it("repeats a run with more memory, up to its limit, and counts it once in metrics", async () => {
    const grower = await engine.load("hostile/grow-loop");
    const limit = { memoryBytes: 200 * MiB };
    const asPlatform = messages(await engine.run(grower, limit));
    metrics.counted.length = 0;

    const asTenant = messages(
      await engine.run(grower, { ...limit, tenant: "a" }),
    );

    expect(asTenant).toEqual(asPlatform);
    expect([count("queued"), count("run "), count("denied")]).toEqual([
      3, 1, 1,
    ]);

    await engine.run(grower, { ...limit, tenant: "a" });
    expect(count("queued")).toBe(4);
  });
});
