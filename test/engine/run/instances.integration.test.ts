import { afterEach, beforeEach, describe, expect, it } from "vitest";

import type { ModuleLease } from "../../../src/engine/index.js";
import {
  messages,
  MiB,
  refusal,
  scope,
  startEngine,
  timed,
  type TestEngine,
} from "../../support/engine.js";
import { assembleText } from "../../support/guests.js";
import {
  componentWith,
  manyInstances,
  manyMemories,
  nestedInstances,
} from "../../support/hostile-modules.js";
import { watchResident } from "../../support/resident.js";

/**
 * A component's instances are created before its first instruction runs, so epoch interruption
 * cannot limit them.
 */
describe("engine/run/instances", () => {
  let engine: TestEngine;
  let quick: ModuleLease;
  beforeEach(async () => {
    engine = await startEngine();
    quick = await engine.load("v1/hello");
  });
  afterEach(() => engine.close());

  /**
   * Awaits `work` while checking that a fast guest keeps running. The `hostile` benchmark measures
   * that guest's latency.
   */
  async function whileServing<T>(work: Promise<T>) {
    const running = { isDone: false };
    const done = timed(work).finally(() => (running.isDone = true));
    do {
      const { outcome } = await timed(engine.run(quick));
      expect(outcome.status).toBe("fulfilled");
    } while (!running.isDone);
    return await done;
  }

  it.each([
    {
      name: "4,096 instances of 10,000 globals",
      text: manyInstances(10_000, 4_096),
      want: /instances count exceeds limit of 4096/,
    },
    {
      name: "50,000 empty instances",
      text: manyInstances(0, 50_000),
      want: /instances count exceeds limit of 4096/,
    },
    {
      name: "10,001 globals",
      text: manyInstances(10_001, 1),
      want: /too many globals: got 10001, expected at most 10000/,
    },
  ])(
    "refuses a component with $name, and serves other modules meanwhile",
    async ({ text, want }) => {
      const module = await engine.write(await assembleText(text));
      const resident = watchResident();

      const { outcome } = await whileServing(
        engine.engine.load(module, scope()),
      );

      expect(outcome.status).toBe("rejected");
      const error = (outcome as PromiseRejectedResult).reason as Error;
      expect(error).toMatchObject({
        code: expect.stringMatching(
          /^(?:module-invalid|compile-failed)$/,
        ) as string,
      });
      expect(error.message).toMatch(want);
      expect(resident.stop()).toBeLessThan(200 * MiB);
    },
  );

  it("traps at the 101st of 4,090 instances with 10,000 globals each", async () => {
    const lease = await engine.load(
      await assembleText(manyInstances(10_000, 4_090)),
    );
    const resident = watchResident();

    const { outcome } = await whileServing(engine.run(lease));

    expect(outcome).toMatchObject({
      reason: {
        code: "run-trap",
        message: expect.stringMatching(
          /instance count too high at 101/,
        ) as string,
      },
    });
    expect(resident.stop()).toBeLessThan(200 * MiB);
    lease.release();
  });

  it("refuses a 7 KB component with 990 × 990 nested instances, which compiles to megabytes of code", async () => {
    const bytes = await assembleText(nestedInstances(990));
    expect(bytes.length).toBeLessThan(7_000);
    const resident = watchResident();

    const { outcome } = await whileServing(engine.call(bytes));

    expect(outcome).toMatchObject({
      reason: {
        code: "module-invalid",
        message: expect.stringMatching(
          /its compiled form has \d+ bytes, expected at most \d+$/,
        ) as string,
      },
    });
    expect(resident.stop()).toBeLessThan(200 * MiB);
  });

  it("frees the memory of 100 instances with 10,000 globals after each run", async () => {
    // The main module is the 100th instance.
    const text = manyInstances(10_000, 99);
    const lease = await engine.load(await assembleText(text));
    const resident = watchResident();

    for (let round = 0; round < 20; round++) {
      const { outcome } = await whileServing(engine.run(lease));
      expect(outcome.status).toBe("fulfilled");
    }

    expect(resident.stop()).toBeLessThan(200 * MiB);
    lease.release();
  });

  it("traps a guest that creates resource handles endlessly", async () => {
    const module = await assembleText(
      componentWith(
        `(type $resource (resource (rep i32)))
        (core func $new (canon resource.new $resource))
        (core instance $host (export "new" (func $new)))`,
        {
          imports: '(import "host" "new" (func $new (param i32) (result i32)))',
          run: "(loop $again (drop (call $new (i32.const 1))) (br $again))",
        },
      ),
    );
    const resident = watchResident();

    const { outcome } = await timed(engine.call(module));

    expect(outcome).toMatchObject({
      reason: {
        code: "run-trap",
        message: expect.stringMatching(
          /cannot allocate another handle: store handle limit exceeded$/,
        ) as string,
      },
    });
    expect(resident.stop()).toBeLessThan(50 * MiB);
    expect(messages(await engine.run(quick))).toEqual(["hello world"]);
  });
});

describe("engine/run/instances pool", () => {
  let engine: TestEngine;
  beforeEach(async () => {
    // A pool for one run, with room for two memories and eight core instances.
    engine = await startEngine({ maxConcurrentRuns: 1 });
  });
  afterEach(() => engine.close());

  it.each([
    {
      name: "five memories",
      text: manyMemories(4),
      // 64 MiB is 1,024 pages, one of which belongs to the main module.
      want: ["000003ff"],
    },
    { name: "ten instances", text: manyInstances(1, 9), want: [] },
  ])(
    "runs a component with $name, which does not fit the pool",
    async ({ text, want }) => {
      const lease = await engine.load(await assembleText(text));

      const responses = await Promise.all(
        Array.from({ length: 8 }, () => engine.run(lease)),
      );

      for (const response of responses)
        expect(messages(response)).toEqual(want);
      // The module is eligible for pooling; only this particular pool is too small.
      expect(engine.lines).toContainEqual(
        expect.objectContaining({
          message: "module loaded",
          fields: expect.objectContaining({ pooled: true }) as object,
        }),
      );
      expect(messages(await engine.call("v2/hello"))).toEqual(["hello world"]);
      lease.release();
    },
  );

  it("applies limits.memory to a component that does not fit the pool", async () => {
    const lease = await engine.load(await assembleText(manyMemories(4)));

    const error = await refusal(engine.run(lease, { memoryBytes: 3 * 65536 }));

    expect(error.code).toBe("run-memory");
    lease.release();
  });
});
