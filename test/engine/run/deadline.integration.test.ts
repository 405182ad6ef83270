import { afterAll, beforeAll, describe, expect, it } from "vitest";

import type { ModuleLease } from "../../../src/engine/index.js";
import {
  createLogCollector,
  HOUR_MS,
  messages,
  MiB,
  refusal,
  runsStarted,
  startEndless,
  startEngine,
  timed,
  type TestEngine,
} from "../../support/engine.js";

/** Guests that never return, each for a different reason. */
const endless = [
  { name: "a module that loops in wasmfn_run", guest: "hostile/loop-run" },
  {
    name: "a module that loops in its start function",
    guest: "hostile/loop-start",
  },
  {
    name: "a module that loops in _initialize",
    guest: "hostile/loop-initialize",
  },
  { name: "a module that loops in wasmfn_alloc", guest: "hostile/loop-alloc" },
  { name: "a module that logs in a loop", guest: "hostile/log-loop" },
  {
    name: "a module that sends HTTP requests in a loop",
    guest: "hostile/http-loop",
  },
  {
    name: "a module that grows its memory in a loop",
    guest: "hostile/grow-for-ever",
  },
  {
    name: "a module that fills its memory in a loop",
    guest: "hostile/fill-loop",
  },
  {
    name: "a module that copies its memory in a loop",
    guest: "hostile/copy-loop",
  },
  {
    name: "a module that fills a table in a loop",
    guest: "hostile/table-fill-loop",
  },
  { name: "a module that sleeps for an hour", guest: "wasi/poll-hour" },
  {
    name: "a module that calls sched_yield in a loop",
    guest: "wasi/yield-loop",
  },
  { name: "a module that reads the clock in a loop", guest: "wasi/clock-loop" },
  {
    name: "a module that writes to stdout in a loop",
    guest: "wasi/write-loop",
  },
  { name: "a component that loops in run", guest: "v2/loop" },
  {
    name: "a component that loops in a start function",
    guest: "v2/loop-start",
  },
  { name: "a component that loops in realloc", guest: "v2/loop-realloc" },
  { name: "a component that logs in a loop", guest: "v2/log-loop" },
  {
    name: "an async component that yields in a loop",
    guest: "v2/async-yield-loop",
  },
  {
    name: "an async component that loops in its callback",
    guest: "v2/async-spin",
  },
  { name: "a component that sleeps for an hour", guest: "p2/sleep-hour" },
];

/** The `deadline` benchmark measures how long a run overshoots its limit. */
describe("engine/run/deadline", () => {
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
      // A timer fails the call when a run is overdue, so the error alone does not prove that the
      // run stopped.
      await expect.poll(() => engine.runsInFlight()).toBe(0);
      return result;
    } finally {
      lease.release();
    }
  }

  it("times out the first run of a new engine", async () => {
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

  it.each(endless)("stops $name at limits.timeout", async ({ guest }) => {
    await withLease(guest, async (lease) => {
      const { outcome, ms } = await timed(() =>
        engine.run(lease, { timeoutMs: 60 }),
      );

      expect(outcome).toMatchObject({ reason: { code: "run-timeout" } });
      expect(ms).toBeGreaterThanOrEqual(59);
    });
  });

  it.each(endless)("stops $name at the request deadline", async ({ guest }) => {
    await withLease(guest, async (lease) => {
      const { outcome } = await timed(
        engine.run(lease, { timeoutMs: HOUR_MS, deadlineMs: 60 }),
      );

      expect(outcome).toMatchObject({ reason: { code: "run-deadline" } });
    });
  });

  it.each(endless)("stops $name when the caller cancels", async ({ guest }) => {
    await withLease(guest, async (lease) => {
      const caller = new AbortController();
      const running = timed(
        engine.run(lease, { timeoutMs: HOUR_MS, signal: caller.signal }),
      );
      await runsStarted(engine, 1);
      caller.abort();
      const { outcome } = await running;

      expect(outcome).toMatchObject({ reason: { code: "run-cancelled" } });
    });
  });

  it("returns the response or times out when an async task spins after returning", async () => {
    await withLease("v2/async-return-then-spin", async (lease) => {
      const { outcome } = await timed(engine.run(lease, { timeoutMs: 200 }));

      if (outcome.status === "fulfilled") {
        expect(messages(outcome.value)).toEqual(["hello world"]);
      } else {
        expect(outcome.reason).toMatchObject({ code: "run-timeout" });
      }
    });
  });

  it("fails an async task that can never be woken", async () => {
    const { outcome } = await timed(
      engine.call("v2/async-wait-for-ever", { timeoutMs: 200 }),
    );

    // The engine may detect the deadlock before the timeout.
    expect(outcome).toMatchObject({ status: "rejected" });
  });

  it("names the module and limits.timeout in the timeout error", async () => {
    const error = await refusal(
      engine.call("hostile/loop-run", { timeoutMs: 50 }),
    );

    expect(error.message).toMatch(/^module Path module-\d+\.wasm failed: /);
    expect(error.message).toMatch(/limits\.timeout/);
    expect(error.message).toMatch(/50 ?ms/);
  });

  it("reports run-deadline when the request deadline passes first", async () => {
    const error = await refusal(
      engine.call("wasi/poll-hour", { timeoutMs: HOUR_MS, deadlineMs: 300 }),
    );

    expect(error.code).toBe("run-deadline");
    expect(error.message).toMatch(/deadline exceeded/);
  });

  it("does not run the guest when the deadline has already passed", async () => {
    await withLease("v1/log", async (lease) => {
      const { logger, lines } = createLogCollector();

      await refusal(engine.run(lease, { deadlineMs: -1, logger }));

      await expect.poll(() => engine.runsInFlight()).toBe(0);
      expect(lines.filter(({ message }) => message === "guest log")).toEqual(
        [],
      );
    });
  });

  it("fails with run-cancelled when the caller has already cancelled", async () => {
    await withLease("v1/compute", async (lease) => {
      const error = await refusal(
        engine.run(lease, { signal: AbortSignal.abort() }),
      );

      expect(error.code).toBe("run-cancelled");
    });
  });

  it("uses no CPU after cancelled runs have ended", async () => {
    await withLease("hostile/loop-run", async (lease) => {
      const caller = new AbortController();
      const { signal } = caller;
      const runs = Array.from({ length: 8 }, () =>
        timed(engine.run(lease, { timeoutMs: HOUR_MS, signal })),
      );
      await runsStarted(engine, runs.length);
      caller.abort();
      await Promise.all(runs);

      // Measures CPU time, which load on the machine does not increase.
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

  it("stops a run that timed out during a single long instruction", async () => {
    // A 1 GiB memory.fill cannot be interrupted, but the caller still gets its timeout error on
    // time.
    const large = await startEngine({ memoryLimitBytes: 2048 * MiB });
    const lease = await large.load("hostile/fill-loop");

    const error = await refusal(
      large.run(lease, { timeoutMs: 100, memoryBytes: 2048 * MiB }),
    );

    expect(error.code).toBe("run-timeout");
    await expect.poll(() => large.runsInFlight()).toBe(0);
    expect(messages(await large.call("v1/hello"))).toEqual(["hello world"]);
    lease.release();
    await large.close();
  });

  it("runs a fast guest while eight others spin", async () => {
    const quick = await engine.load("v1/hello");
    await withLease("hostile/loop-run", async (lease) => {
      const spinners = Array.from({ length: 8 }, () =>
        startEndless(engine, lease),
      );
      await runsStarted(engine, spinners.length);

      expect(messages(await engine.run(quick))).toEqual(["hello world"]);

      await Promise.all(spinners.map((spinner) => spinner.cancel()));
    });
    quick.release();
  });

  it("does not charge a guest for time that other guests spent on its worker thread", async () => {
    const singleWorker = await startEngine({ engineWorkers: 1 });
    const lease = await singleWorker.load("hostile/loop-run");

    const { ms } = await timed(() =>
      Promise.allSettled(
        Array.from({ length: 5 }, () =>
          singleWorker.run(lease, { timeoutMs: 300 }),
        ),
      ),
    );

    // Each run gets 300 ms on the only thread. If wait time counted against the timeout, all runs
    // would end after 300 ms.
    expect(ms).toBeGreaterThan(4 * 300);
    lease.release();
    await singleWorker.close();
  });
});

async function sleep(ms: number): Promise<void> {
  await new Promise((resolve) => setTimeout(resolve, ms));
}
