import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import { RequestDemand } from "../../../src/common/demand.js";
import {
  createCompileJobs,
  PREEMPTED,
} from "../../../src/engine/compile/compile-jobs.js";
import { createCompileQueue } from "../../../src/engine/compile/compile-queue.js";
import { clock } from "../../support/engine.js";
import { deferred, settle, useFakeTime } from "../fixtures.js";

const DONE = { kind: "done" };
const BASELINE = { isBaseline: true };
const UPGRADE = { yields: () => true };
const TENANT = { demand: new RequestDemand("team-a") };

/** @param capacity the number of jobs that fit into the queue's memory */
function setUp(capacity) {
  const lane = createCompileQueue(1, capacity, clock);
  const jobs = createCompileJobs(null, {});
  const started = [];
  async function submit(name, requirements) {
    const [outcome, snapshot] = [deferred(), deferred()];
    const onEnd = vi.fn();
    const end = (value = DONE) => {
      outcome.resolve(value);
      snapshot.resolve({ kind: "none" });
      return settle();
    };
    const work = ({ signal }) => {
      started.push(name);
      signal.addEventListener("abort", () => void end({ kind: "unavailable" }));
      return { outcome: outcome.promise, snapshot: snapshot.promise };
    };
    const result = jobs.run(
      { lane, memoryBytes: 1, ...requirements },
      work,
      onEnd,
    );
    await settle();
    return { result, end, onEnd, finishCode: () => outcome.resolve(DONE) };
  }
  return { started, submit };
}

describe("engine/compile/compile-jobs upgrades", () => {
  beforeEach(useFakeTime);
  afterEach(() => vi.useRealTimers());

  it.each([1, Infinity])(
    "start after every module's first compile, with memory for %d jobs",
    async (capacity) => {
      const { started, submit } = setUp(capacity);
      const first = await submit("first", BASELINE);
      await submit("upgrade", UPGRADE);
      const second = await submit("second", BASELINE);
      const tenant = await submit("tenant", TENANT);

      for (const job of [first, tenant, second]) {
        expect(started).not.toContain("upgrade");
        await job.end();
      }

      expect(started).toEqual(["first", "tenant", "second", "upgrade"]);
    },
  );

  it.each([
    ["memory", 1, BASELINE],
    ["slot", Infinity, TENANT],
  ])(
    "are preempted by a first compile that needs their %s",
    async (_, capacity, requirements) => {
      const { started, submit } = setUp(capacity);
      const upgrade = await submit("upgrade", UPGRADE);

      await submit("first", requirements);

      expect(started).toEqual(["upgrade", "first"]);
      expect(await upgrade.result).toBe(PREEMPTED);
      expect(upgrade.onEnd).not.toHaveBeenCalled();
    },
  );

  it.each([
    ["a baseline compile that fits beside them", Infinity, UPGRADE, BASELINE],
    ["another upgrade", 1, UPGRADE, UPGRADE],
    [
      "any compile once they no longer yield",
      1,
      { yields: () => false },
      TENANT,
    ],
  ])("are not preempted by %s", async (_, capacity, own, other) => {
    const { submit } = setUp(capacity);
    const upgrade = await submit("upgrade", own);

    await submit("other", other);
    await upgrade.end();

    expect(await upgrade.result).toBe(DONE);
  });

  it("do not preempt each other when they stop yielding", async () => {
    const { submit } = setUp(1);
    const yields = vi.fn(() => true);
    const running = await submit("running", { yields });
    await submit("waiting", { yields });

    yields.mockReturnValue(false);
    await vi.advanceTimersByTimeAsync(2_000);
    await running.end();

    expect(await running.result).toBe(DONE);
  });

  it("keep the grace period of their snapshot", async () => {
    const { started, submit } = setUp(1);
    const upgrade = await submit("upgrade", {
      ...UPGRADE,
      isPreemptible: true,
    });
    upgrade.finishCode();
    await settle();

    await submit("first", BASELINE);
    expect(started).toEqual(["upgrade"]);

    await vi.advanceTimersByTimeAsync(5_000);
    expect(started).toEqual(["upgrade", "first"]);
  });
});
