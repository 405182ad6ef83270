/** Runs the throttle of two replicas against a model of Crossplane 2.3's XR controller. */
import pLimit from "p-limit";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import { awaitInScope } from "../../../src/common/request-scope.js";
import { createTenantThrottle } from "../../../src/function/tenants/throttle.js";
import { Random } from "../../cluster/generative/random.js";
import { clock, scope } from "../../support/engine.js";
import { digestOf, useFakeTime } from "../../engine/fixtures.js";
import { recordingMetrics } from "../fixtures.js";

beforeEach(useFakeTime);
afterEach(() => {
  vi.useRealTimers();
});

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

/** Returns a function that makes one call, and resolves to its error message or "". */
function replica({ loadMs, runMs }) {
  const throttle = createTenantThrottle(clock, recordingMetrics());
  const loaded = sleep(loadMs);
  const slots = pLimit(4);
  return async (reported) => {
    const call = throttle.enter(
      "a",
      scope(),
      (message) => message === reported,
    );
    const wait = (work) =>
      awaitInScope(work, call.scope, clock, () => undefined);
    await wait(loaded);
    if (!call.throttled()) {
      call.enqueue(digestOf(1));
      await wait(
        slots(async () => {
          if (call.throttled()) return;
          call.started();
          await sleep(runMs);
        }),
      );
    }
    call.end();
    await call.delayRefusal();
    return call.throttled()?.message ?? "";
  };
}

/**
 * Reconciles XRs with 100 workers. Calls alternate between the replicas. A status change triggers a
 * reconcile and costs tokens of the XR's circuit breaker; otherwise the backoff or the TTL applies.
 */
async function simulate({
  xrs: count,
  loadsMs = [0, 0],
  runMs = 10,
  ttlMs = 60_000,
  seconds,
}) {
  const replicas = loadsMs.map((loadMs) => replica({ loadMs, runMs }));
  const workers = pLimit(100);
  const random = new Random(count);
  const xrs = Array.from({ length: count }, () => ({
    message: null,
    failures: 0,
    tokens: 100,
  }));
  let calls = 0;

  async function reconcile(xr) {
    await sleep(random.integer(5, 15));
    const message = await replicas[calls++ % replicas.length](xr.message);
    await sleep(random.integer(5, 15));
    const isChanged = message !== xr.message;
    xr.message = message;
    xr.failures = message === "" ? 0 : xr.failures + 1;
    if (isChanged) xr.tokens -= 3.5;
    const delayMs =
      message === ""
        ? (ttlMs * random.integer(90, 110)) / 100
        : Math.min(500 * 2 ** xr.failures, 30_000);
    setTimeout(() => void workers(reconcile, xr), isChanged ? 0 : delayMs);
  }

  for (const xr of xrs) void workers(reconcile, xr);
  const samples = [];
  for (let second = 0; second < seconds; second++) {
    await vi.advanceTimersByTimeAsync(1_000);
    samples.push({
      workers: workers.activeCount,
      failing: xrs.filter(({ message }) => message !== "").length,
      tokens: Math.min(...xrs.map(({ tokens }) => tokens)),
    });
    for (const xr of xrs) xr.tokens = Math.min(100, xr.tokens + 1);
  }
  vi.clearAllTimers();
  return samples;
}

const most = (samples, key) =>
  Math.max(...samples.map((sample) => sample[key]));

describe("tenant throttle under Crossplane", () => {
  it.each([9, 10, 11, 14, 50, 200])(
    "opens no circuit breaker while one replica loads a module for %i XRs",
    async (xrs) => {
      const samples = await simulate({
        xrs,
        loadsMs: [0, 90_000],
        seconds: 130,
      });

      expect(samples.filter(({ tokens }) => tokens <= 0)).toEqual([]);
      expect(most(samples.slice(10), "workers")).toBeLessThan(50);
      expect(samples.at(-1).failing).toBe(0);
    },
  );

  it.each([800, 200])(
    "leaves most workers free most of the time when a tenant's runs of %i ms exceed its share",
    async (runMs) => {
      const samples = await simulate({
        xrs: 120,
        runMs,
        ttlMs: 1_000,
        seconds: 70,
      });

      const held = samples.map(({ workers }) => workers).sort((a, b) => a - b);
      expect(held[35]).toBeLessThan(50);
    },
  );

  it("settles a throttled burst of slow runs that fit the tenant's share", async () => {
    const samples = await simulate({ xrs: 120, runMs: 800, seconds: 240 });

    expect(most(samples.slice(120), "failing")).toBe(0);
  });

  it("throttles no call in a burst of 300 quick XRs", async () => {
    const samples = await simulate({ xrs: 300, runMs: 50, seconds: 10 });

    expect(most(samples.slice(4), "failing")).toBe(0);
  });
});
