import { describe, expect, it, onTestFinished } from "vitest";

import {
  MiB,
  refusal,
  slotsHeld,
  startEndless,
  startEngine,
} from "../../support/engine.js";
import { deferred, settle } from "../fixtures.js";

async function start(options = {}) {
  const engine = await startEngine({ maxConcurrentRuns: 64, ...options });
  onTestFinished(() => engine.close());
  return { engine, lease: await engine.load("v1/hello") };
}

/** A check that needs this much memory, until `end` is called. */
function checkOf(memoryBytes: number) {
  const { promise: ended, resolve: end } = deferred();
  return { responseCheck: { memoryBytesFor: () => memoryBytes, ended }, end };
}

describe("engine/run/response-check", () => {
  it.each([
    { method: "run", limit: 4 },
    { method: "admitCheck", limit: 9 },
  ])(
    "limits a tenant to $limit checks after $method, while other tenants and steps run",
    async ({ method, limit }) => {
      const { engine, lease } = await start({ maxConcurrentRuns: 16 });
      const checks = Array.from({ length: 12 }, () => checkOf(MiB));
      let admitted = 0;
      const calls = checks.map(async ({ responseCheck }) => {
        await engine[method](lease, { responseCheck, tenant: "a" });
        admitted += 1;
      });
      await Promise.all(calls.slice(0, limit));

      await engine.run(lease, { tenant: "b" });
      await engine.run(lease);
      expect(admitted).toBe(limit);

      for (const { end } of checks) end();
      await Promise.all(calls);
      await slotsHeld(engine, 0);
    },
  );

  it.each([
    { name: "run slots", options: { maxConcurrentRuns: 4 }, call: {} },
    { name: "concurrency limit", options: {}, call: { concurrency: 1 } },
  ])(
    "admits the checks of cached responses while the tenant's runs wait for their $name",
    async ({ options, call }) => {
      const { engine, lease } = await start(options);
      const sleeper = await engine.load("wasi/poll-hour");
      const ofTenant = { ...call, tenant: "a" };
      const runs = Array.from({ length: 8 }, () =>
        startEndless(engine, sleeper, ofTenant),
      );
      expect(engine.runsInFlight()).toBeLessThan(5);

      await engine.admitCheck(lease, { ...ofTenant, ...checkOf(MiB) });
      await engine.admitCheck(lease, { ...ofTenant, ...checkOf(MiB) });

      await Promise.all(runs.map((run) => run.cancel()));
    },
  );

  it("gives a finished run's memory to other runs during its check", async () => {
    const memoryBytes = 64 * MiB;
    const { engine } = await start({ maxTotalRunMemoryBytes: 72 * MiB });
    const grower = await engine.load("hostile/grow-loop");

    await engine.run(grower, { memoryBytes, tenant: "a", ...checkOf(MiB) });
    await engine.run(grower, { memoryBytes, tenant: "b", ...checkOf(8 * MiB) });
    await engine.run(grower, { memoryBytes });

    expect(engine.runsInFlight()).toBe(2);
  });

  it("releases the slot with the response if the check needs none, or cannot start", async () => {
    const { engine, lease } = await start();
    const failing = {
      ...checkOf(0).responseCheck,
      memoryBytesFor() {
        throw new Error("unreadable XR");
      },
    };

    await engine.run(lease, checkOf(0));
    await engine.admitCheck(lease, checkOf(0));
    await expect(engine.run(lease, { responseCheck: failing })).rejects.toThrow(
      "unreadable XR",
    );

    expect(engine.runsInFlight()).toBe(0);
  });

  it("charges a check as run memory, and fails a wait for that at the call's deadline", async () => {
    const { engine, lease } = await start({
      maxTotalRunMemoryBytes: 256 * MiB,
    });
    const [first, second] = [checkOf(60 * MiB), checkOf(60 * MiB)];
    const third = checkOf(60 * MiB);
    await engine.run(lease, first);
    await engine.run(lease, second);

    const error = await refusal(
      engine.run(lease, { ...third, deadlineMs: 1_000 }),
    );

    expect(error.code).toBe("slot-wait");
    expect(error.message).toContain("run memory");
    for (const { end } of [first, second, third]) end();
    await settle();
    expect(engine.runsInFlight()).toBe(0);
  });
});
