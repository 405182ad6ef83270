import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import { EngineError } from "../../../src/engine/index.js";
import { createTenantThrottle } from "../../../src/function/tenants/throttle.js";
import { clock, scope } from "../../support/engine.js";
import { digestOf, useFakeTime } from "../engine/fixtures.js";
import { recordingMetrics } from "./fixtures.js";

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

const enter = (count, tenant = "a") =>
  Array.from({ length: count }, () => throttle.enter(tenant, scope()));
const waiting = (calls) => calls.filter((call) => !call.scope.cancelled).length;

function queue(count) {
  const calls = enter(count);
  for (const call of calls) call.enqueue(digestOf(1));
  return calls;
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

  it("serves a burst of 300 fast runs, however long the queue is", () => {
    for (const call of queue(300)) {
      call.started();
      vi.advanceTimersByTime(100);
      call.end();
    }

    expect(metrics.counted).toEqual([]);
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
