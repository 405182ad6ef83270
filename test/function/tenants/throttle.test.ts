import { fromBinary } from "@bufbuild/protobuf";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import {
  awaitInScope,
  createRequestScope,
} from "../../../src/common/request-scope.js";
import { EngineError } from "../../../src/engine/index.js";
import { createResponseCache } from "../../../src/function/response-cache/response-cache.js";
import { createTenantThrottle } from "../../../src/function/tenants/throttle.js";
import { RunFunctionResponseSchema } from "../../../src/gen/run_function_pb.js";
import { clock, scope } from "../../support/engine.js";
import { digestOf, useFakeTime } from "../../engine/fixtures.js";
import {
  fakeEngine,
  fakeLoader,
  greeterInput,
  openScope,
  pipelineAround,
  recordingMetrics,
  requestBytes,
} from "../fixtures.js";
import { namespacedXr } from "../response-policy/pipeline.js";

let metrics;
let throttle;
beforeEach(() => {
  useFakeTime();
  metrics = recordingMetrics();
  throttle = createTenantThrottle(clock, metrics);
});
afterEach(() => {
  vi.useRealTimers();
});

/** By default, the calls are retries: their XRs already report the refusal. */
const enter = (count, tenant = "a", isReported = true) =>
  Array.from({ length: count }, () =>
    throttle.enter(tenant, scope(), () => isReported),
  );
const waiting = (calls) => calls.filter((call) => !call.scope.cancelled).length;

function queue(count) {
  const calls = enter(count);
  for (const call of calls) call.enqueue(digestOf(1));
  return calls;
}

/** Returns a function that calls a tenant's step with the response cache. */
function cachedStep(engine) {
  const responseCache = createResponseCache(1e6, { engine, clock, metrics });
  const call = pipelineAround(engine, { throttle, clock, responseCache });
  const request = requestBytes({
    input: {
      ...greeterInput,
      module: { type: "Path", from: "spec.hook" },
      responseCache: { maxAge: "1h" },
    },
    observed: {
      composite: {
        resource: { kind: "App", spec: { hook: "greeter.wasm" } },
      },
    },
  });
  return () => call(request, openScope());
}

/**
 * Simulates a call that runs for 100 ms. Returns `outcome`, or "throttled" if the call is refused.
 */
function run(module, outcome, tenant = "a") {
  const [call] = enter(1, tenant);
  try {
    call.enqueue(digestOf(module));
  } catch (thrown) {
    call.end(thrown);
    return "throttled";
  }
  call.started();
  vi.advanceTimersByTime(100);
  call.end(outcome === "ok" ? undefined : new EngineError(outcome, ""));
  return outcome;
}

describe("tenant throttle: slow loads", () => {
  it("throttles all but four waiting calls once a load has taken 5 s", () => {
    const calls = enter(105);
    const others = enter(4, "b");

    vi.advanceTimersByTime(4_900);
    expect(waiting(calls)).toBe(105);
    vi.advanceTimersByTime(100);

    expect([
      waiting(calls.slice(0, 4)),
      waiting(calls),
      waiting(others),
    ]).toEqual([4, 4, 4]);
    expect(calls[4].throttled()).toMatchObject({
      code: "tenant-throttled",
      message:
        'tenant "a" is throttled (slow-load): a module has been loading for more than 5 s, and 4 of its calls are already waiting; the load continues, and Crossplane will retry',
    });
    expect(metrics.counted).toEqual(Array(101).fill("throttled slow-load"));
  });

  it.each([
    ["slow-load", () => undefined],
    ["slow-run", (holder) => holder.started()],
  ])(
    "reports %s for the calls that wait for request memory, by what its holder does",
    (reason, advance) => {
      const calls = enter(20);
      advance(calls[0]);
      for (const call of calls.slice(1)) call.waitsForShare();

      vi.advanceTimersByTime(5_000);

      expect(metrics.counted).toEqual(Array(16).fill(`throttled ${reason}`));
    },
  );

  it("treats the wait for optimized code as a load", () => {
    const calls = queue(10);
    for (const call of calls) {
      call.started();
      call.reload();
    }

    vi.advanceTimersByTime(5_000);

    expect(waiting(calls)).toBe(4);
    expect(metrics.counted).toEqual(Array(6).fill("throttled slow-load"));
  });

  it("refuses further waiting calls of a slow tenant promptly, but serves loaded modules", () => {
    enter(4);
    vi.advanceTimersByTime(60_000);

    const [cold] = enter(1);
    const [warm] = queue(1);
    vi.advanceTimersByTime(150);

    expect([cold.scope.cancelled, warm.scope.cancelled]).toEqual([true, false]);
  });

  it("never throttles a single waiting call", () => {
    const calls = enter(1);

    vi.advanceTimersByTime(600_000);

    expect(waiting(calls)).toBe(1);
  });

  it("keeps throttling when new calls replace the waiting calls, and stops 10 s after the last slow load", () => {
    const first = enter(4);
    vi.advanceTimersByTime(20_000);
    for (const call of first) call.end();

    const retries = enter(100);
    vi.advanceTimersByTime(150);
    expect(waiting(retries)).toBe(4);

    for (const call of retries) call.end();
    vi.advanceTimersByTime(10_000);
    const later = enter(100);
    vi.advanceTimersByTime(4_000);
    expect(waiting(later)).toBe(100);
  });
});

describe("tenant throttle: slow runs", () => {
  it("throttles all but four running or queued calls after 5 s", () => {
    const calls = queue(20);
    calls[0].started();

    vi.advanceTimersByTime(5_000);

    expect(waiting(calls)).toBe(4);
    expect(calls[19].throttled().message).toContain("(slow-run)");
  });

  it("never cancels a running call", () => {
    const calls = queue(20);
    for (const call of calls.slice(10)) call.started();

    vi.advanceTimersByTime(5_000);

    expect([waiting(calls.slice(0, 10)), waiting(calls.slice(10))]).toEqual([
      0, 10,
    ]);
  });

  /**
   * Simulates Crossplane's workers: `workers` calls at a time, of which four run, until `total` have
   * ended. Returns when the first call was throttled, and how many were held from then on.
   */
  function saturate({ workers, runMs, total }) {
    let calls = [];
    let throttledAtMs = null;
    let mostHeld = 0;
    for (let ended = 0, nowMs = 0; ended < total; nowMs += runMs) {
      calls.push(...queue(Math.min(workers, total - ended) - calls.length));
      for (const call of calls.slice(0, 4)) call.started();
      vi.advanceTimersByTime(runMs);
      const refused = calls.filter((call) => call.throttled());
      if (refused.length > 0) throttledAtMs ??= nowMs + runMs;
      if (throttledAtMs !== null) mostHeld = Math.max(mostHeld, waiting(calls));
      const done = new Set([...calls.slice(0, 4), ...refused]);
      for (const call of done) call.end();
      ended += done.size - refused.length;
      calls = calls.filter((call) => !done.has(call));
    }
    return { throttledAtMs, mostHeld };
  }

  it.each([
    { runMs: 800, withinMs: 6_000 },
    { runMs: 200, withinMs: 22_000 },
  ])(
    "throttles a tenant that holds 50 workers with runs of $runMs ms, for as long as it tries",
    ({ runMs, withinMs }) => {
      const { throttledAtMs, mostHeld } = saturate({
        workers: 50,
        runMs,
        total: 1000,
      });

      expect(throttledAtMs).toBeLessThanOrEqual(withinMs);
      expect(mostHeld).toBe(4);
    },
  );

  it.each([
    { workers: 100, runMs: 100 },
    { workers: 300, runMs: 60 },
  ])(
    "serves a burst of 300 runs of $runMs ms from $workers workers",
    (burst) => {
      expect(saturate({ ...burst, total: 300 }).throttledAtMs).toBeNull();
      expect(metrics.counted).toEqual([]);
    },
  );

  it("lets eight more calls wait for 5 s if their XRs are not refused yet", () => {
    queue(20);
    vi.advanceTimersByTime(5_000);

    const retries = queue(10);
    const others = enter(10, "a", false);
    for (const call of others) call.enqueue(digestOf(1));
    vi.advanceTimersByTime(4_900);

    expect([waiting(retries), waiting(others)]).toEqual([0, 8]);
    vi.advanceTimersByTime(100);
    expect(waiting(others)).toBe(0);
  });

  it("refuses a call with a cached response only if its own check is slow", () => {
    queue(20);
    vi.advanceTimersByTime(5_000);

    const hits = enter(10);
    for (const call of hits) call.cached();
    vi.advanceTimersByTime(950);

    expect(waiting(hits)).toBe(10);
    vi.advanceTimersByTime(50);
    expect(waiting(hits)).toBe(0);
  });

  it("reports the slow check of a cached response as a slow run, not a slow load", async () => {
    const call = cachedStep({
      ...fakeEngine(() => Promise.resolve(new Uint8Array())),
      hashRequest: () => Promise.resolve({ key: "a", observed: "", input: "" }),
      admitCheck: () => new Promise(() => undefined),
    });
    await call();

    for (let count = 0; count < 20; count++) void call();
    await vi.advanceTimersByTimeAsync(6_000);

    expect(metrics.counted).toContain("throttled slow-run");
    expect(metrics.counted).not.toContain("throttled slow-load");
  });

  it("stops throttling 10 s after the last refusal", () => {
    saturate({ workers: 50, runMs: 800, total: 100 });
    vi.advanceTimersByTime(10_000);

    const later = queue(50);
    vi.advanceTimersByTime(4_000);

    expect(waiting(later)).toBe(50);
  });
});

describe("tenant throttle: delayed refusals", () => {
  /** Has calls refused for a slow load, and returns how many are still delayed after each interval. */
  async function delayedAfter(
    { count, deadlineMs = Infinity },
    ...intervalsMs
  ) {
    enter(4);
    await vi.advanceTimersByTimeAsync(5_000);
    const deadlineAtMs = clock.monotonicMs() + deadlineMs;
    const calls = Array.from({ length: count }, () =>
      throttle.enter("a", createRequestScope({ deadlineAtMs }), () => false),
    );
    await vi.advanceTimersByTimeAsync(100);
    let delayed = count;
    for (const call of calls) void call.delayRefusal().then(() => delayed--);
    const counts = [];
    for (const intervalMs of intervalsMs) {
      await vi.advanceTimersByTimeAsync(intervalMs);
      counts.push(delayed);
    }
    return counts;
  }

  it("delays a few refusals by 8 s, every time", async () => {
    expect(await delayedAfter({ count: 4 }, 7_900, 100)).toEqual([4, 0]);
    expect(await delayedAfter({ count: 4 }, 7_900, 100)).toEqual([4, 0]);
  });

  it("releases each full batch immediately, so that refusals hold fewer than 30 workers", async () => {
    expect(await delayedAfter({ count: 119 }, 0, 8_000)).toEqual([29, 0]);
  });

  it("ends the delay at the call's deadline", async () => {
    expect(await delayedAfter({ count: 1, deadlineMs: 600 }, 400, 100)).toEqual(
      [1, 0],
    );
  });
});

describe("tenant throttle: a replica that is still loading a module", () => {
  /** Starts a pipeline whose loads never end, with the four calls that may wait for them. */
  async function loadingReplica() {
    const run = pipelineAround(
      {
        ...fakeEngine(),
        load: (_, waiter) =>
          awaitInScope(new Promise(() => undefined), waiter, clock, () => {
            throw new EngineError("still-compiling", "");
          }),
      },
      { throttle, clock },
    );
    const call = async (message) => {
      const resource = {
        ...namespacedXr.resource,
        spec: { hook: "greeter.wasm" },
        status: {
          conditions: [{ type: "Synced", ...(message && { message }) }],
        },
      };
      const input = {
        ...greeterInput,
        module: { type: "Path", from: "spec.hook" },
      };
      const { bytes } = await run(
        requestBytes({ input, observed: { composite: { resource } } }),
        openScope(),
      );
      return fromBinary(RunFunctionResponseSchema, bytes).results[0].message;
    };
    for (let waiter = 0; waiter < 4; waiter++) void call();
    await vi.advanceTimersByTimeAsync(6_000);
    return call;
  }

  it("delays a refusal that would flip Synced, but not one that the XR already reports", async () => {
    const call = await loadingReplica();
    const refusals = [];

    void call().then((message) => refusals.push(message));
    await vi.advanceTimersByTimeAsync(8_000);
    expect(refusals).toEqual([]);
    await vi.advanceTimersByTimeAsync(200);
    expect(refusals).toEqual([expect.stringContaining("(slow-load)")]);

    void call(
      `pipeline step "hook" returned a fatal result: ${refusals[0]}`,
    ).then((message) => refusals.push(message));
    await vi.advanceTimersByTimeAsync(200);
    expect(refusals).toEqual([refusals[0], refusals[0]]);
  });
});

describe("tenant throttle: circuit breaker", () => {
  const open = () => [1, 2, 3].map((module) => run(module, "run-timeout"));
  /** The number of seconds until the breaker admits a call. */
  function backoff(module) {
    let seconds = 0;
    for (; run(module, "run-timeout") === "throttled"; seconds++)
      vi.advanceTimersByTime(1_000);
    return seconds;
  }

  it("opens after three timeouts, applies to new digests too, and affects only that tenant", () => {
    expect(open()).not.toContain("throttled");

    expect([run(1, "ok"), run(9, "ok"), run(1, "ok", "b")]).toEqual([
      "throttled",
      "throttled",
      "ok",
    ]);
    expect(metrics.counted).toEqual([
      "throttled timeouts",
      "throttled timeouts",
    ]);
  });

  it("doubles the backoff up to 60 s, or up to 10 s for a new digest", () => {
    open();

    expect([1, 1, 1, 1, 1, 1, 7, 8].map(backoff)).toEqual([
      5, 10, 20, 40, 60, 60, 10, 10,
    ]);
  });

  it("closes when a working module is deployed", () => {
    open();
    for (let probe = 0; probe < 5; probe++) backoff(1);

    vi.advanceTimersByTime(10_000);

    expect([run(9, "ok"), run(9, "ok"), run(10, "ok")]).toEqual([
      "ok",
      "ok",
      "ok",
    ]);
  });

  it("a healthy module keeps running, and does not close the breaker", () => {
    run(9, "ok");
    open();

    expect([run(9, "ok"), run(1, "run-timeout")]).toEqual(["ok", "throttled"]);
  });

  it("serves a cached response while it is open, and refuses a run", async () => {
    let key = "settled";
    const engine = {
      ...fakeEngine(() => Promise.resolve(new Uint8Array())),
      hashRequest: () => Promise.resolve({ key, observed: key, input: key }),
    };
    const call = cachedStep(engine);
    await call();
    const { digest } = (await fakeLoader().resolve()).module;
    for (const late of enter(3, "")) {
      late.enqueue(digest);
      late.started();
      late.end(new EngineError("run-timeout", ""));
    }

    await call();
    expect(metrics.counted).not.toContain("throttled timeouts");

    key = "changed";
    void call();
    await vi.advanceTimersByTimeAsync(10_000);
    expect(metrics.counted).toContain("throttled timeouts");
  });

  it("fails the calls that are queued when it opens", () => {
    const queued = queue(3);

    open();

    expect(waiting(queued)).toBe(0);
  });

  it.each(["run-trap", "run-cancelled", "run-deadline"])(
    "does not count a fast %s as a timeout",
    (code) => {
      expect(Array.from({ length: 5 }, () => run(1, code))).not.toContain(
        "throttled",
      );
    },
  );
});
