import { afterAll, beforeAll, describe, expect, it } from "vitest";

import type { ModuleLease } from "../../../src/engine/index.js";
import {
  createLogCollector,
  HOUR_MS,
  messages,
  MiB,
  refusal,
  startEndless,
  startEngine,
  timed,
  type TestEngine,
} from "../../support/engine.js";

/** Guests that never answer, each for another reason. */
const endless = [
  { guest: "hostile/loop-run" },
  { guest: "hostile/loop-start" },
  { guest: "hostile/loop-initialize" },
  { guest: "hostile/loop-alloc" },
  { guest: "hostile/log-loop" },
  { guest: "hostile/http-loop" },
  { guest: "hostile/grow-for-ever" },
  { guest: "hostile/fill-loop" },
  { guest: "hostile/copy-loop" },
  { guest: "hostile/table-fill-loop" },
  { guest: "wasi/poll-hour" },
  { guest: "wasi/yield-loop" },
  { guest: "wasi/clock-loop" },
  { guest: "wasi/write-loop" },
  { guest: "v2/loop" },
  { guest: "v2/loop-start" },
  { guest: "v2/loop-realloc" },
  { guest: "v2/log-loop" },
  { guest: "v2/async-yield-loop" },
  { guest: "v2/async-spin" },
  { guest: "p2/sleep-hour" },
];

/** How late a run ends is measured by the `deadline` benchmark. */
describe("integration/engine/deadline", () => {
  let engine: TestEngine;
  beforeAll(async () => {
    engine = await startEngine();
  });
  afterAll(() => engine.close());

  async function withLease<T>(
    guest: string,
    use: (lease: ModuleLease) => Promise<T>,
  ): Promise<T> {
    const lease = await engine.load(guest);
    try {
      const result = await use(lease);
      // A timer answers the caller of an overdue run, so the error alone does not show that it stopped.
      await expect.poll(() => engine.runsInFlight()).toBe(0);
      return result;
    } finally {
      lease.release();
    }
  }

  it("ends the very first run of an idle runtime", async () => {
    const fresh = await startEngine();
    const lease = await fresh.load("hostile/loop-run");

    const { outcome, ms } = await timed(() =>
      fresh.run(lease, { timeoutMs: 200 }),
    );

    expect(outcome).toMatchObject({ reason: { code: "run-timeout" } });
    expect(ms).toBeGreaterThanOrEqual(199);
    await expect.poll(() => fresh.runsInFlight()).toBe(0);
    lease.release();
    await fresh.close();
  });

  it.each(endless)("ends $guest at limits.timeout", async ({ guest }) => {
    await withLease(guest, async (lease) => {
      const { outcome, ms } = await timed(() =>
        engine.run(lease, { timeoutMs: 200 }),
      );

      expect(outcome).toMatchObject({ reason: { code: "run-timeout" } });
      expect(ms).toBeGreaterThanOrEqual(199);
    });
  });

  it.each(endless)(
    "ends $guest at its caller's deadline",
    async ({ guest }) => {
      await withLease(guest, async (lease) => {
        const { outcome } = await timed(
          engine.run(lease, { timeoutMs: HOUR_MS, deadlineMs: 150 }),
        );

        expect(outcome).toMatchObject({ reason: { code: "run-deadline" } });
      });
    },
  );

  it.each(endless)(
    "ends $guest when its caller goes away",
    async ({ guest }) => {
      await withLease(guest, async (lease) => {
        const caller = new AbortController();
        const running = timed(
          engine.run(lease, { timeoutMs: HOUR_MS, signal: caller.signal }),
        );
        await sleep(100);

        caller.abort();
        const { outcome } = await running;

        expect(outcome).toMatchObject({ reason: { code: "run-cancelled" } });
      });
    },
  );

  it("ends a task that returned and then spins, or takes its answer", async () => {
    await withLease("v2/async-return-then-spin", async (lease) => {
      const { outcome } = await timed(engine.run(lease, { timeoutMs: 200 }));

      if (outcome.status === "fulfilled") {
        expect(messages(outcome.value)).toEqual(["hello world"]);
      } else {
        expect(outcome.reason).toMatchObject({ code: "run-timeout" });
      }
    });
  });

  it("never waits for a task that nothing can wake", async () => {
    const { outcome } = await timed(
      engine.call("v2/async-wait-for-ever", { timeoutMs: 200 }),
    );

    // A deadlock may be noticed before the time is up.
    expect(outcome).toMatchObject({ status: "rejected" });
  });

  it("names the limit and the module", async () => {
    const error = await refusal(
      engine.call("hostile/loop-run", { timeoutMs: 50 }),
    );

    expect(error.message).toMatch(/^module Path module-\d+\.wasm failed: /);
    expect(error.message).toMatch(/limits\.timeout/);
    expect(error.message).toMatch(/50 ?ms/);
  });

  it("says whose deadline passed", async () => {
    const error = await refusal(
      engine.call("wasi/poll-hour", { timeoutMs: HOUR_MS, deadlineMs: 300 }),
    );

    expect(error.code).toBe("run-deadline");
    expect(error.message).toMatch(/deadline exceeded/);
  });

  it("runs nothing for a caller whose deadline has passed", async () => {
    await withLease("v1/log", async (lease) => {
      const { logger, lines } = createLogCollector();

      await refusal(engine.run(lease, { deadlineMs: -1, logger }));

      await expect.poll(() => engine.runsInFlight()).toBe(0);
      expect(lines.filter(({ message }) => message === "guest log")).toEqual(
        [],
      );
    });
  });

  it("runs nothing for a caller that has gone", async () => {
    await withLease("v1/compute", async (lease) => {
      const error = await refusal(
        engine.run(lease, { signal: AbortSignal.abort() }),
      );

      expect(error.code).toBe("run-cancelled");
    });
  });

  it("burns no CPU once cancelled runs have ended", async () => {
    await withLease("hostile/loop-run", async (lease) => {
      const caller = new AbortController();
      const { signal } = caller;
      const runs = Array.from({ length: 8 }, () =>
        timed(engine.run(lease, { timeoutMs: HOUR_MS, signal })),
      );
      await sleep(200);
      caller.abort();
      await Promise.all(runs);

      // CPU time, which a busy machine does not increase.
      await expect
        .poll(async () => {
          const before = process.cpuUsage();
          await sleep(400);
          const { user, system } = process.cpuUsage(before);
          return (user + system) / 1000;
        })
        .toBeLessThan(40);
    });
  });

  it("ends the run, too, when it had to answer before one instruction ended", async () => {
    // One fill of 1 GiB is not interrupted; the caller is answered on time all the same.
    const roomy = await startEngine({ memoryLimitBytes: 2048 * MiB });
    const lease = await roomy.load("hostile/fill-loop");

    const error = await refusal(
      roomy.run(lease, { timeoutMs: 100, memoryBytes: 2048 * MiB }),
    );

    expect(error.code).toBe("run-timeout");
    await expect.poll(() => roomy.runsInFlight()).toBe(0);
    expect(messages(await roomy.call("v1/hello"))).toEqual(["hello world"]);
    lease.release();
    await roomy.close();
  });

  it("lets a quick guest answer beside eight that spin", async () => {
    const quick = await engine.load("v1/hello");
    await withLease("hostile/loop-run", async (lease) => {
      const spinners = Array.from({ length: 8 }, () =>
        startEndless(engine, lease),
      );
      await sleep(100);

      expect(messages(await engine.run(quick))).toEqual(["hello world"]);

      await Promise.all(spinners.map((spinner) => spinner.cancel()));
    });
    quick.release();
  });

  it("does not charge a guest for the time others had its thread", async () => {
    const narrow = await startEngine({ engineWorkers: 1 });
    const lease = await narrow.load("hostile/loop-run");

    const { ms } = await timed(() =>
      Promise.allSettled(
        Array.from({ length: 5 }, () => narrow.run(lease, { timeoutMs: 300 })),
      ),
    );

    // Each gets 300 ms of the only thread. Charged for waiting, all would end after 300 ms.
    expect(ms).toBeGreaterThan(4 * 300);
    lease.release();
    await narrow.close();
  });
});

async function sleep(ms: number): Promise<void> {
  await new Promise((resolve) => setTimeout(resolve, ms));
}
