import { afterAll, beforeAll, describe, expect, it } from "vitest";

import {
  createLogCollector,
  messages,
  MiB,
  residentBytes,
  startEngine,
  type TestEngine,
} from "../../support/engine.js";

/** No state from one run may be visible to the next. */
describe("engine/run/isolation", () => {
  let engine: TestEngine;
  beforeAll(async () => {
    engine = await startEngine({ maxConcurrentRuns: 4 });
  });
  afterAll(() => engine.close());

  it.each([
    { scanner: "hostile/scanner", where: "memory, tables and globals" },
    { scanner: "hostile/scanner-grown", where: "newly grown memory" },
  ])("leaves no data from earlier runs in $where", async ({ scanner }) => {
    const marker = await engine.load("hostile/marker");
    const scanning = await engine.load(scanner);

    // First sequentially, which reuses the same slots, then concurrently.
    for (let round = 0; round < 10; round++) {
      await engine.run(marker);
      expect(messages(await engine.run(scanning))).toEqual(["00000000"]);
    }
    const responses = await Promise.all(
      Array.from({ length: 60 }, (_, index) =>
        engine.run(index % 2 === 0 ? marker : scanning),
      ),
    );

    expect(responses.flatMap(messages)).toEqual(new Array(30).fill("00000000"));
    marker.release();
    scanning.release();
  });

  it("leaves no data from a run that timed out", async () => {
    const bomb = await engine.load("hostile/memory-bomb");
    const scanning = await engine.load("hostile/scanner");

    for (let round = 0; round < 5; round++) {
      await Promise.allSettled([
        engine.run(bomb, { timeoutMs: 50, memoryBytes: 32 * MiB }),
        engine.run(bomb, { timeoutMs: 50, memoryBytes: 32 * MiB }),
      ]);
      expect(messages(await engine.run(scanning))).toEqual(["00000000"]);
    }
    bomb.release();
    scanning.release();
  });

  it("writes each run's output to its own step's log", async () => {
    const logging = await engine.load("v1/log");
    const collectors = Array.from({ length: 16 }, createLogCollector);

    await Promise.all(
      collectors.map(({ logger }) => engine.run(logging, { logger })),
    );

    expect(collectors.map(({ lines }) => lines.length)).toEqual(
      new Array(16).fill(2),
    );
    logging.release();
  });

  it("hides the host's environment variables from the guest", async () => {
    process.env["SECRET_OF_THE_HOST"] = "hunter2";
    try {
      const response = await engine.call("wasi/environ");

      expect(messages(response)).toEqual(["00000000"]);
    } finally {
      delete process.env["SECRET_OF_THE_HOST"];
    }
  });

  it("does not leak host memory over thousands of runs", async () => {
    const leases = await Promise.all(
      ["v1/hello", "v2/hello", "hostile/unreachable"].map((guest) =>
        engine.load(guest),
      ),
    );
    const runAll = async (rounds: number) => {
      for (let round = 0; round < rounds; round++) {
        await Promise.allSettled(
          leases.flatMap((lease) => [engine.run(lease), engine.run(lease)]),
        );
      }
    };
    await runAll(300);
    const before = residentBytes();

    await runAll(1_500);

    expect(residentBytes() - before).toBeLessThan(32 * MiB);
    for (const lease of leases) lease.release();
  });
});
