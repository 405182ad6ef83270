import { afterEach, beforeEach, describe, expect, it } from "vitest";

import {
  messages,
  MiB,
  startEndless,
  startEngine,
} from "../../support/engine.js";
import { recordingMetrics } from "../../function/fixtures.js";

describe("run memory", () => {
  const memoryBytes = 512 * MiB;
  let engine;
  let metrics;
  beforeEach(async () => {
    metrics = recordingMetrics();
    engine = await startEngine({ maxTotalRunMemoryBytes: 576 * MiB, metrics });
  });
  afterEach(() => engine.close());
  const count = (prefix) =>
    metrics.counted.filter((event) => event.startsWith(prefix)).length;

  it.each([
    { name: "tenants", tenants: ["a", "a", "b", "b", "c", "c"] },
    { name: "the platform", tenants: Array.from({ length: 6 }) },
  ])("is not reserved for small runs of $name", async ({ tenants }) => {
    const sleeper = await engine.load("wasi/poll-hour");

    const runs = tenants.map((tenant) =>
      startEndless(engine, sleeper, { memoryBytes, tenant, privateTmp: true }),
    );

    await expect.poll(() => engine.runsInFlight()).toBe(6);
    await Promise.all(runs.map((run) => run.cancel()));
  });

  it("lets concurrent runs reach their limits in turn, and runs each once", async () => {
    const grower = await engine.load("hostile/grow-loop");
    const tenants = [undefined, undefined, undefined, "a", "a", "b"];

    const responses = await Promise.all(
      tenants.map((tenant) => engine.run(grower, { memoryBytes, tenant })),
    );

    const pages = (memoryBytes / 65536).toString(16).padStart(8, "0");
    expect(responses.flatMap(messages)).toEqual(tenants.map(() => pages));
    expect(count("run ")).toBe(6);
  });

  it("limits a tenant to four concurrent runs", async () => {
    const sleeper = await engine.load("wasi/poll-hour");

    const runs = Array.from({ length: 6 }, () =>
      startEndless(engine, sleeper, { tenant: "a" }),
    );

    expect(engine.runsInFlight()).toBe(4);
    await Promise.all(runs.map((run) => run.cancel()));
  });
});
