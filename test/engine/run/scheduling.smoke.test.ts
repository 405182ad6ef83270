import { afterEach, describe, expect, it } from "vitest";

import { noMetrics } from "../../../src/runtime/noop.js";
import {
  messages,
  MiB,
  refusal,
  startEndless,
  startEngine,
  timed,
  type TestEngine,
  type TestEngineOptions,
} from "../../support/engine.js";

describe("engine/run/scheduling", () => {
  let engine: TestEngine;
  async function start(options: TestEngineOptions): Promise<void> {
    engine = await startEngine(options);
  }
  afterEach(() => engine.close());

  it("fails with slot-wait and does not run the guest when the deadline passes in the queue", async () => {
    await start({ maxConcurrentRuns: 1 });
    const holder = await engine.load("hostile/loop-run");
    const quick = await engine.load("v1/log");
    const holding = startEndless(engine, holder);
    const before = engine.lines.length;

    const { outcome, ms } = await timed(() =>
      engine.run(quick, { deadlineMs: 200 }),
    );

    expect(outcome).toMatchObject({
      reason: {
        code: "slot-wait",
        message: expect.stringContaining("a run slot") as string,
      },
    });
    expect(ms).toBeGreaterThanOrEqual(199);
    // Nothing ran: the guest would have logged.
    expect(engine.lines).toHaveLength(before);
    await holding.cancel();
    expect(messages(await engine.run(quick))).toEqual([]);
  });

  it("releases the slot when the caller cancels", async () => {
    await start({ maxConcurrentRuns: 1 });
    const holder = await engine.load("hostile/loop-run");
    const quick = await engine.load("v1/hello");
    const holding = startEndless(engine, holder);
    const waiting = timed(engine.run(quick));
    await expect.poll(() => engine.runsInFlight()).toBe(1);

    await holding.cancel();

    expect((await waiting).outcome.status).toBe("fulfilled");
  });

  it("removes a cancelled caller from the queue", async () => {
    await start({ maxConcurrentRuns: 1 });
    const holder = await engine.load("hostile/loop-run");
    const holding = startEndless(engine, holder);
    const waiting = startEndless(engine, holder);
    await expect.poll(() => engine.runsInFlight()).toBe(1);

    await waiting.cancel();

    expect(engine.runsInFlight()).toBe(1);
    await holding.cancel();
  });

  it("does not make a module wait for another module's whole backlog", async () => {
    await start({ maxConcurrentRuns: 1 });
    const greedy = await engine.load("hostile/loop-run");
    const modest = await engine.load("v1/hello");
    const order: string[] = [];
    const done = async (name: string, run: Promise<unknown>) => {
      await Promise.allSettled([run]);
      order.push(name);
    };

    const runs = Array.from({ length: 10 }, () =>
      done("greedy", engine.run(greedy, { timeoutMs: 50 })),
    );
    runs.push(done("modest", engine.run(modest)));
    await Promise.all(runs);

    // One run of the `greedy` module already holds the slot, and another may be first in the
    // round-robin order.
    expect(order.indexOf("modest")).toBeLessThanOrEqual(2);
  });

  it("starts one module's runs in FIFO order", async () => {
    await start({ maxConcurrentRuns: 1 });
    const lease = await engine.load("hostile/loop-run");
    const order: number[] = [];

    await Promise.all(
      Array.from({ length: 5 }, async (_, index) => {
        await timed(engine.run(lease, { timeoutMs: 30 }));
        order.push(index);
      }),
    );

    expect(order).toEqual([0, 1, 2, 3, 4]);
  });

  it("applies limits.concurrency to one step without blocking others", async () => {
    await start({});
    const lease = await engine.load("hostile/loop-run");
    const quick = await engine.load("v1/hello");
    const narrow = { concurrency: 1, stepKey: "narrow" };
    const order: string[] = [];
    const holding = startEndless(engine, lease, narrow);
    const waiting = engine
      .run(quick, narrow)
      .then(() => order.push("same step"));

    await engine.run(quick, { ...narrow, stepKey: "other" });
    // A second run of the narrow step would have ended by the time that only one run is left.
    await expect.poll(() => engine.runsInFlight()).toBe(1);
    order.push("other step");
    await holding.cancel();
    await waiting;

    expect(order).toEqual(["other step", "same step"]);
  });

  it("names limits.concurrency when the deadline passes while a run waits for its step's limit", async () => {
    await start({});
    const lease = await engine.load("hostile/loop-run");
    const step = { concurrency: 1, stepKey: "narrow" };
    const holding = startEndless(engine, lease, step);

    const error = await refusal(
      engine.run(lease, { ...step, deadlineMs: 100 }),
    );

    expect(error.code).toBe("slot-wait");
    expect(error.message).toMatch(
      /^waiting for .*limits\.concurrency.*: deadline exceeded$/,
    );
    await holding.cancel();
  });

  it("makes a run wait to grow, names the holder, and refuses no allocation below the limit", async () => {
    await start({ maxTotalRunMemoryBytes: 64 * MiB });
    const holder = await engine.load("hostile/grow-for-ever");
    const grower = await engine.load("hostile/grow-loop");
    const large = { memoryBytes: 48 * MiB };
    const alone = messages(await engine.run(grower, large));
    const holding = startEndless(engine, holder, large);

    await expect
      .poll(() =>
        engine.run(grower, { ...large, deadlineMs: 200 }).catch(String),
      )
      .toMatch(/waiting for run memory \(held by module Path module-0.wasm\)/u);
    const waiting = engine.run(grower, large);
    await holding.cancel();

    expect(messages(await waiting)).toEqual(alone);
  });

  it("caps a single run at --max-total-run-memory", async () => {
    await start({ maxTotalRunMemoryBytes: 16 * MiB });

    const { outcome } = await timed(
      engine.call("hostile/grow-loop", { memoryBytes: 64 * MiB }),
    );

    if (outcome.status === "fulfilled") {
      const pages = Number.parseInt(messages(outcome.value)[0] ?? "", 16);
      expect(pages * 65536).toBeLessThanOrEqual(16 * MiB);
    } else {
      expect(outcome.reason).toMatchObject({ name: "EngineError" });
    }
  });

  it("never exceeds --max-concurrent-runs", async () => {
    const counts: number[] = [];
    await start({
      maxConcurrentRuns: 2,
      metrics: { ...noMetrics, runsInFlight: (count) => counts.push(count) },
    });
    const lease = await engine.load("wasi/poll-hour");

    const { ms } = await timed(() =>
      Promise.allSettled(
        Array.from({ length: 6 }, () => engine.run(lease, { timeoutMs: 200 })),
      ),
    );

    // Six runs of 200 ms, two at a time.
    expect(ms).toBeGreaterThanOrEqual(599);
    expect(Math.max(...counts)).toBe(2);
  });

  it("leaks no slots over 2,000 runs that succeed, trap, return garbage or are cancelled", async () => {
    await start({ maxConcurrentRuns: 2 });
    const leases = await Promise.all(
      ["v1/hello", "hostile/unreachable", "hostile/response-garbage"].map(
        (guest) => engine.load(guest),
      ),
    );

    await Promise.allSettled(
      Array.from({ length: 2_000 }, (_, index) => {
        const lease = leases[index % 3];
        if (lease === undefined) throw new Error("no lease");
        return engine.run(
          lease,
          index % 7 === 0 ? { signal: AbortSignal.abort() } : {},
        );
      }),
    );

    expect(engine.runsInFlight()).toBe(0);
    expect(messages(await engine.call("v1/hello"))).toEqual(["hello world"]);
  });
});
