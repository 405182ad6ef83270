import { describe, expect, it, onTestFinished } from "vitest";

import { MiB, refusal, slotsHeld, startEngine } from "../../support/engine.js";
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
  it.each(["run", "admitCheck"])(
    "limits a tenant to four checks after %s, while other tenants and steps run",
    async (method) => {
      const { engine, lease } = await start();
      const checks = Array.from({ length: 6 }, () => checkOf(MiB));
      let admitted = 0;
      const calls = checks.map(async ({ responseCheck }) => {
        await engine[method](lease, { responseCheck, tenant: "a" });
        admitted += 1;
      });
      await Promise.all(calls.slice(0, 4));

      await engine.run(lease, { tenant: "b" });
      await engine.run(lease);
      expect(admitted).toBe(4);

      for (const { end } of checks) end();
      await Promise.all(calls);
      await slotsHeld(engine, 0);
    },
  );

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
