import { describe, expect, it } from "vitest";
import type {
  HelperResult,
  HelperEnv,
} from "../../../../src/loader/oci/credentials/credential-helper.js";
import { createCredentialHelpers } from "../../../../src/loader/oci/credentials/credential-helpers.js";
import { createRequestScope } from "../../../../src/common/request-scope.js";

const ENV = { PATH: "/bin" };
const NONE: HelperResult = { kind: "none" };
const FOUND: HelperResult = {
  kind: "credential",
  credential: { kind: "basic", username: "u", password: "hunter2" },
};

describe("loader/oci/credentials/credential-helpers", () => {
  it.each([
    { name: "a credential", result: FOUND, ttlMs: 300_000 },
    { name: "an empty result", result: NONE, ttlMs: 300_000 },
    {
      name: "a failure",
      result: { kind: "failed", message: "m" } as const,
      ttlMs: 10_000,
    },
    {
      name: "a missing helper",
      result: { kind: "missing", message: "m" } as const,
      ttlMs: 10_000,
    },
  ])("caches $name for $ttlMs ms", async ({ result, ttlMs }) => {
    const { get, runs, clock } = setUp(result);

    expect(await get("x", "a.io")).toBe(result);
    clock.now += ttlMs - 1;
    expect(await get("x", "a.io")).toBe(result);
    expect(runs).toHaveLength(1);
    clock.now += 1;
    expect(await get("x", "a.io")).toBe(result);
    expect(runs).toHaveLength(2);
  });

  it("runs once per helper and server, with the configured environment", async () => {
    const { get, runs } = setUp(FOUND);

    for (const [name, server] of [
      ["x", "a.io"],
      ["x", "b.io"],
      ["y", "a.io"],
      ["x", "a.io"],
    ] as const)
      await get(name, server);

    expect(runs).toEqual([
      ["x", "a.io", ENV],
      ["x", "b.io", ENV],
      ["y", "a.io", ENV],
    ]);
  });

  it("shares one run between concurrent callers, even if one cancels", async () => {
    const { helpers, runs, finishFirst } = setUp(FOUND, "manually");
    const cancelledScope = createRequestScope({ deadlineAtMs: Infinity });
    const otherScope = createRequestScope({ deadlineAtMs: Infinity });

    const cancelled = helpers.get("x", "a.io", cancelledScope);
    const other = helpers.get("x", "a.io", otherScope);
    cancelledScope.cancel();

    await expect(cancelled).rejects.toMatchObject({
      code: "resolve-cancelled",
    });
    finishFirst();
    expect(await other).toBe(FOUND);
    expect(await helpers.get("x", "a.io", otherScope)).toBe(FOUND);
    expect(runs).toHaveLength(1);
  });

  it("runs at most four helpers concurrently and queues the rest", async () => {
    const { get, finishFirst, runs } = setUp(FOUND, "manually");
    const servers = Array.from({ length: 10 }, (_, at) => `h${at}.io`);

    const results = Promise.all(servers.map((server) => get("x", server)));
    await settle();
    expect(runs).toHaveLength(4);
    for (let ended = 1; ended <= 10; ended++) {
      finishFirst();
      await settle();
      expect(runs).toHaveLength(Math.min(10, 4 + ended));
    }

    expect(await results).toEqual(servers.map(() => FOUND));
    expect(runs.map(([, server]) => server)).toEqual(servers);
  });

  it("stops waiting in the queue when the request is cancelled", async () => {
    const { get, helpers, runs, finishFirst } = setUp(FOUND, "manually");
    const others = ["a.io", "b.io", "c.io", "d.io"].map((at) => get("x", at));
    const cancelledScope = createRequestScope({ deadlineAtMs: Infinity });

    const cancelled = helpers.get("x", "e.io", cancelledScope);
    cancelledScope.cancel();

    await expect(cancelled).rejects.toMatchObject({
      code: "resolve-cancelled",
    });
    expect(runs).toHaveLength(4);
    for (let each = 0; each < 4; each++) finishFirst();
    expect(await Promise.all(others)).toEqual(Array(4).fill(FOUND));
  });
});

/** Runs pending microtasks. */
function settle(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

function setUp(
  result: HelperResult,
  finishes: "immediately" | "manually" = "immediately",
) {
  const clock = {
    now: 0,
    nowMs: () => clock.now,
    monotonicMs: () => clock.now,
  };
  const runs: [string, string, HelperEnv][] = [];
  const running: (() => void)[] = [];
  const helpers = createCredentialHelpers(ENV, clock, (...args) => {
    runs.push(args);
    return new Promise((resolve) => {
      if (finishes === "immediately") resolve(result);
      else running.push(() => resolve(result));
    });
  });
  const scope = createRequestScope({ deadlineAtMs: Infinity });
  return {
    helpers,
    get: (name: string, server: string) => helpers.get(name, server, scope),
    runs,
    clock,
    /** Completes the oldest run. */
    finishFirst: () => running.shift()?.(),
  };
}
