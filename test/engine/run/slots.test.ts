import { getEventListeners } from "node:events";

import * as fc from "fast-check";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import { EngineError } from "../../../src/engine/error.js";
import {
  createSlots,
  type Slot,
  type SlotOptions,
  createTurnEnd,
} from "../../../src/engine/run/slots.js";
import type { RequestScope } from "../../../src/common/ports.js";
import { tenantGroup } from "../../../src/common/group.js";
import { clock, MiB, scope } from "../../support/engine.js";
import { recordingMetrics } from "../../function/fixtures.js";
import { settle, useFakeTime } from "../fixtures.js";

beforeEach(useFakeTime);
afterEach(() => {
  vi.useRealTimers();
});

/** A slot request and its current state. */
interface Client {
  readonly name: string;
  outcome: "waits" | "runs" | EngineError;
  release: () => void;
  slot?: Slot;
}

const groupOf = (id) => ({
  key: `${id}`,
  family: `${id}`,
  name: `module ${id}`,
});

/** Slots that record the order in which requests start. Memory is in MiB. */
function open({
  totalMb = 0,
  ...options
}: Partial<SlotOptions> & { totalMb?: number } = {}) {
  const metrics = recordingMetrics();
  const waits: string[] = [];
  const scheduler = createSlots(
    {
      maxConcurrentRuns: Infinity,
      maxTotalRunMemoryBytes: totalMb * MiB,
      ...options,
    },
    clock,
    {
      ...metrics,
      waitedFor: (...wait) => waits.push(wait.join(" ")),
      runsInFlight(count) {
        slots.running = count;
        metrics.runsInFlight(count);
      },
    },
  );
  const slots = { ...scheduler, running: 0 };
  const order: string[] = [];
  const enqueue = (
    name: string,
    { mb = 0, maxMb = mb, ...request } = {},
    within: RequestScope = scope(),
  ): Client => {
    const client: Client = { name, outcome: "waits", release: () => undefined };
    slots
      .acquire(
        {
          group: groupOf(0),
          maxGroupRuns: Infinity,
          stepKey: name,
          stepConcurrency: null,
          estimate: mb === maxMb ? null : { bytes: mb * MiB },
          maxBytes: maxMb * MiB,
          ...request,
        },
        within,
      )
      .then(
        async (slot) => {
          await slot.grow(mb * MiB);
          client.outcome = "runs";
          client.slot = slot;
          client.release = slot.release;
          order.push(name);
        },
        (thrown: unknown) => {
          client.outcome = thrown as EngineError;
        },
      );
    return client;
  };
  return { slots, order, enqueue, waits, counted: metrics.counted };
}

/** Each request's state, with errors formatted as `code: message`. */
function outcomes(...clients: Client[]): string[] {
  return clients.map(({ outcome }) =>
    outcome instanceof EngineError
      ? `${outcome.code}: ${outcome.message}`
      : outcome,
  );
}

/** Releases slots repeatedly until none is held. */
async function drain(slots, clients: readonly Client[]): Promise<void> {
  for (let turn = 0; slots.running > 0 && turn <= clients.length; turn++) {
    for (const client of clients) client.release();
    await settle();
  }
}

describe("engine/run/slots fairness", () => {
  it("starts runs immediately while slots are free", async () => {
    const { slots, enqueue } = open({ maxConcurrentRuns: 2 });

    const clients = [enqueue("a"), enqueue("b"), enqueue("c")];
    await settle();

    expect(outcomes(...clients)).toEqual(["runs", "runs", "waits"]);
    expect(slots.running).toBe(2);
  });

  it("has no limit by default", async () => {
    const { slots, enqueue } = open();

    for (let n = 0; n < 1_000; n++) enqueue(`${n}`, { mb: 2 ** 20 });
    await settle();

    expect(slots.running).toBe(1_000);
  });

  it("starts one module's runs in FIFO order", async () => {
    const { slots, order, enqueue } = open({ maxConcurrentRuns: 1 });

    const clients = ["a", "b", "c", "d"].map((name) => enqueue(name));
    await settle();
    await drain(slots, clients);

    expect(order).toEqual(["a", "b", "c", "d"]);
  });

  it("alternates between modules, regardless of how many runs each has queued", async () => {
    const { slots, order, enqueue } = open({ maxConcurrentRuns: 1 });
    const clients = [enqueue("held", { group: groupOf(9) })];
    for (const name of ["a1", "a2", "a3", "a4", "b1", "b2", "c1"]) {
      const group = groupOf(name[0]);
      clients.push(enqueue(name, { group }));
    }
    await settle();

    await drain(slots, clients);

    expect(order.slice(1)).toEqual(["a1", "b1", "c1", "a2", "b2", "a3", "a4"]);
  });

  it("makes a newly queued module wait for at most one run of each other module", async () => {
    const { slots, order, enqueue } = open({ maxConcurrentRuns: 1 });
    const clients = ["a1", "a2", "a3"].map((name) => enqueue(name));
    await settle();

    clients.push(enqueue("b1", { group: groupOf(1) }), enqueue("a4"));
    await drain(slots, clients);

    expect(order).toEqual(["a1", "b1", "a2", "a3", "a4"]);
  });

  it("frees only one slot when a release function is called repeatedly", async () => {
    const { slots, enqueue } = open({ maxConcurrentRuns: 1 });
    const [a, b, c] = [enqueue("a"), enqueue("b"), enqueue("c")];
    await settle();

    a.release();
    a.release();
    await settle();
    a.release();
    await settle();

    expect(outcomes(b, c)).toEqual(["runs", "waits"]);
    expect(slots.running).toBe(1);
  });
});

describe("engine/run/slots limits.concurrency", () => {
  const step = { stepKey: "step", stepConcurrency: 1 };

  it("lets other runs overtake a run that waits for its step's limit", async () => {
    const { enqueue } = open({ maxConcurrentRuns: 3 });

    const clients = [
      enqueue("first", step),
      enqueue("second", step),
      enqueue("other step"),
      enqueue("other module", { group: groupOf(1) }),
      enqueue("too many"),
    ];
    await settle();

    expect(outcomes(...clients)).toEqual([
      "runs",
      "waits",
      "runs",
      "runs",
      "waits",
    ]);
  });

  it("applies a step's limit across different modules", async () => {
    const { enqueue } = open();

    const clients = [
      enqueue("one module", { ...step, group: groupOf(1) }),
      enqueue("another", { ...step, group: groupOf(2) }),
    ];
    await settle();
    expect(outcomes(...clients)).toEqual(["runs", "waits"]);
    clients[0]?.release();
    await settle();

    expect(outcomes(...clients)).toEqual(["runs", "runs"]);
  });

  it("frees a step's capacity when its runs end", async () => {
    const { enqueue } = open();
    const two = { stepKey: "step", stepConcurrency: 2 };
    const first = ["a", "b"].map((name) => enqueue(name, two));
    await settle();
    for (const client of first) client.release();

    const second = ["c", "d", "e"].map((name) => enqueue(name, two));
    await settle();

    expect(outcomes(...second)).toEqual(["runs", "runs", "waits"]);
  });

  it("starts a step's runs in FIFO order", async () => {
    const { slots, order, enqueue } = open();
    const clients = ["a", "b", "c"].map((name) => enqueue(name, step));
    await settle();

    await drain(slots, clients);

    expect(order).toEqual(["a", "b", "c"]);
  });

  it("runs up to the step's limit concurrently", async () => {
    const { enqueue } = open();
    const three = { stepKey: "step", stepConcurrency: 3 };

    const clients = ["a", "b", "c", "d"].map((name) => enqueue(name, three));
    await settle();

    expect(outcomes(...clients)).toEqual(["runs", "runs", "runs", "waits"]);
  });

  it("starts an overtaken run before later runs once its step has capacity", async () => {
    const { order, enqueue } = open({ maxConcurrentRuns: 2 });
    const first = enqueue("first", step);
    enqueue("second", step);
    enqueue("passing");
    enqueue("later");
    await settle();

    first.release();
    await settle();

    expect(order).toEqual(["first", "passing", "second"]);
  });
});

describe("engine/run/slots run memory", () => {
  /** Asks for more memory. The result's `isGranted` becomes true when the run may go on. */
  function grow({ slot }, mb, method = "grow") {
    const waiting = slot[method](mb * MiB);
    const growth = { isGranted: waiting === undefined };
    void waiting?.then(() => (growth.isGranted = true));
    return growth;
  }

  it("charges a run for what it uses, not for its limit", async () => {
    const { slots, enqueue } = open({ totalMb: 1024 });

    for (let n = 0; n < 20; n++) enqueue(`${n}`, { mb: 10, maxMb: 512 });
    await settle();

    expect(slots.running).toBe(20);
  });

  it("makes a run wait to grow while another needs the memory to reach its limit", async () => {
    const { enqueue, waits } = open({ totalMb: 100 });
    const [a, b] = ["a", "b"].map((id) =>
      enqueue(id, { maxMb: 80, group: groupOf(id) }),
    );
    await settle();

    const growths = [grow(a, 50), grow(b, 50), grow(a, 80)];
    await vi.advanceTimersByTimeAsync(2_000);
    expect(growths.map(({ isGranted }) => isGranted)).toEqual([
      true,
      false,
      true,
    ]);
    expect(b.slot.deadlineError().message).toBe(
      "waiting for run memory (held by module a): deadline exceeded",
    );
    a.release();
    await settle();

    expect(b.slot.grantedBytes).toBe(50 * MiB);
    expect(waits).toEqual(["run-memory module a 2"]);
  });

  it("starts a waiting run when a finished run is resized, even if that still waited to grow", async () => {
    const { enqueue } = open({ totalMb: 600 });
    const [, finished, waiter] = [100, 50, 50].map((mb, id) =>
      enqueue("run", { mb, maxMb: 512, group: groupOf(id) }),
    );
    await settle();
    expect(grow(finished, 200).isGranted).toBe(false);
    expect(outcomes(finished, waiter)).toEqual(["runs", "waits"]);

    expect(finished.slot.resize(40 * MiB)).toBeUndefined();
    await settle();

    expect(outcomes(waiter)).toEqual(["runs"]);
    expect(finished.slot.deadlineError()).toBeNull();
  });

  it.each([
    { totalMb: 576, mb: 47, maxMb: 512 },
    { totalMb: 640, mb: 47, maxMb: 512 },
    { totalMb: 576, mb: 64, maxMb: 64 },
  ])(
    "gives checks their own share of $totalMb MB, beside their tenant's runs of $mb MB",
    async ({ totalMb, ...run }) => {
      const { enqueue } = open({ totalMb });
      const group = tenantGroup("a");
      const times = (length, request) =>
        Array.from({ length }, () => enqueue("a", { group, ...request }));
      const runs = times(12, run);
      await settle();

      const checks = times(100, { mb: 4, isCheck: true });
      await settle();

      expect(outcomes(runs[11], checks[3], checks[99])).toEqual([
        "waits",
        "runs",
        "waits",
      ]);
    },
  );

  it("finishes a group's runs that grow together while the largest run hangs", async () => {
    const { enqueue } = open({ totalMb: 576 });
    enqueue("hung", { mb: 100, maxMb: 512, group: groupOf("hung") });
    const clients = Array.from({ length: 8 }, () =>
      enqueue("run", { maxMb: 512 }),
    );
    await settle();

    const finished = clients.map(async ({ slot }) => {
      for (let mb = 1; mb <= 20; mb++) await slot.grow(mb * MiB);
      slot.release();
    });

    await expect(Promise.all(finished)).resolves.toHaveLength(8);
  });

  it("grants a run without an estimate its whole limit at the start", async () => {
    const { enqueue } = open({ totalMb: 1024 });

    const loan = enqueue("loan", { estimate: null, maxMb: 200 });
    await settle();

    expect(loan.slot.grantedBytes).toBe(Infinity);
  });

  it("runs a request larger than the total memory alone", async () => {
    const { enqueue } = open({ totalMb: 10 });
    const small = enqueue("small", { mb: 1 });
    const huge = enqueue("huge", { mb: 1_000 });
    await settle();
    expect(outcomes(small, huge)).toEqual(["runs", "waits"]);

    small.release();
    await settle();

    expect(outcomes(huge)).toEqual(["runs"]);
  });

  it("holds no memory for a run that waits for its step's limit", async () => {
    const { enqueue } = open({ totalMb: 10 });
    const step = { stepKey: "step", stepConcurrency: 1, mb: 6 };
    enqueue("first", step);
    const second = enqueue("second", step);
    const other = enqueue("other", { mb: 4, group: groupOf(1) });
    await settle();

    expect(outcomes(second, other)).toEqual(["waits", "runs"]);
  });

  it("lets every run grow to its limit, without a deadlock and within the total", async () => {
    const run = fc.record({
      group: fc.oneof(
        fc.nat(2).map(groupOf),
        fc.constantFrom("a", "b").map(tenantGroup),
      ),
      maxMb: fc.constantFrom(8, 64, 200, 512),
      percentages: fc.array(fc.nat(100), { minLength: 1, maxLength: 4 }),
      checkMb: fc.nat(100),
      isCheck: fc.boolean(),
    });
    const property = fc.property(
      fc.integer({ min: 1, max: 16 }),
      fc.integer({ min: 512, max: 1200 }),
      fc.array(run, { maxLength: 25, size: "max" }),
      fc.iterator(fc.nat(), { minLength: Infinity }),
      async (maxConcurrentRuns, totalMb, runs, picks) => {
        const { enqueue } = open({ maxConcurrentRuns, totalMb });
        let left = runs.map(({ checkMb, maxMb, percentages, ...request }) => {
          const [mb, ...steps] = percentages.map(
            (part) => (maxMb * part) / 100,
          );
          const client = enqueue("run", { ...request, mb, maxMb });
          return { client, checkMb, maxMb, steps, growth: { isGranted: true } };
        });
        while (left.length > 0) {
          await settle();
          const started = left.filter(({ client }) => client.slot);
          const grantedMb = started.map(({ client, maxMb }) =>
            Math.min(maxMb, client.slot.grantedBytes / MiB),
          );
          expect(grantedMb.reduce((a, b) => a + b, 0)).toBeLessThanOrEqual(
            totalMb,
          );
          const active = started.filter(({ growth }) => growth.isGranted);
          expect(active.length).toBeGreaterThan(0);
          const next = active[picks.next().value % active.length];
          if (next.steps.length > 0)
            next.growth = grow(next.client, next.steps.shift());
          else if (next.checkMb < next.maxMb) {
            next.growth = grow(next.client, next.checkMb, "resize");
            next.maxMb = next.checkMb;
          } else {
            next.client.release();
            left = left.filter((one) => one !== next);
          }
        }
      },
    );
    await fc.assert(property);
  });
});

describe("engine/run/slots deadlines and cancellation", () => {
  it.each([
    {
      name: "a slot",
      options: { maxConcurrentRuns: 1 },
      request: {},
      want: "slot-wait: waiting for a run slot (held by module 0): deadline exceeded",
    },
    {
      name: "its step's limit",
      options: {},
      request: { stepKey: "step", stepConcurrency: 1 },
      want: "slot-wait: waiting for the step's own runs (limits.concurrency): deadline exceeded",
    },
    {
      name: "memory",
      options: { totalMb: 10 },
      request: { mb: 6 },
      want: "slot-wait: waiting for run memory (held by module 0): deadline exceeded",
    },
  ])(
    "reports at the deadline that the run was waiting for $name",
    async ({ options, request, want }) => {
      const { slots, enqueue } = open(options);
      enqueue("held", request);
      const waiting = enqueue("waiting", request, scope(500));

      await vi.advanceTimersByTimeAsync(499);
      expect(outcomes(waiting)).toEqual(["waits"]);
      await vi.advanceTimersByTimeAsync(1);

      expect(outcomes(waiting)).toEqual([want]);
      expect(slots.running).toBe(1);
    },
  );

  it.each([
    {
      name: "cancels while waiting",
      make: () => {
        const caller = new AbortController();
        setTimeout(() => caller.abort(), 10);
        return scope(500, caller.signal);
      },
      want: "run-cancelled: waiting for a run slot: cancelled",
    },
    {
      name: "has already cancelled",
      make: () => scope(500, AbortSignal.abort()),
      want: expect.stringMatching(/^run-cancelled: .* run slot/u) as string,
    },
    {
      name: "is already past its deadline",
      make: () => scope(-1),
      want: "slot-wait: waiting for a run slot (held by module 0): deadline exceeded",
    },
  ])("ends the wait of a caller that $name", async ({ make, want }) => {
    const { slots, enqueue } = open({ maxConcurrentRuns: 1 });
    const held = enqueue("held");
    const waiting = enqueue("waiting", {}, make());

    await vi.advanceTimersByTimeAsync(20);

    expect(outcomes(waiting)).toEqual([want]);
    held.release();
    expect(slots.running).toBe(0);
  });

  it("starts other runs while one waits for memory", async () => {
    const { enqueue } = open({ totalMb: 10 });
    enqueue("held", { mb: 5 });
    const large = enqueue("large", { mb: 8 });
    const small = enqueue("small", { mb: 2, group: groupOf(1) });
    await settle();

    expect(outcomes(large, small)).toEqual(["waits", "runs"]);
  });

  it("keeps the queue order when a waiter cancels", async () => {
    const { slots, order, enqueue } = open({ maxConcurrentRuns: 1 });
    const caller = new AbortController();
    const clients = [
      enqueue("a"),
      enqueue("b"),
      enqueue("gone", {}, scope(Infinity, caller.signal)),
      enqueue("c"),
    ];

    caller.abort();
    await settle();
    await drain(slots, clients);

    expect(order).toEqual(["a", "b", "c"]);
  });

  it("keeps a granted slot when the deadline passes later", async () => {
    const { slots, enqueue } = open({ maxConcurrentRuns: 1 });
    const caller = new AbortController();
    const held = enqueue("held");
    const waiting = enqueue("waiting", {}, scope(100, caller.signal));
    await settle();
    held.release();
    await settle();

    caller.abort();
    await vi.advanceTimersByTimeAsync(1_000);

    expect(outcomes(waiting)).toEqual(["runs"]);
    expect(slots.running).toBe(1);
  });

  it.each([
    { name: "the run starts", end: (held: Client) => held.release() },
    { name: "the wait times out", end: () => vi.advanceTimersByTime(100) },
  ])("removes its abort listener and timer once $name", async ({ end }) => {
    const { enqueue } = open({ maxConcurrentRuns: 1 });
    const { signal } = new AbortController();
    const held = enqueue("held");
    enqueue("waiting", {}, scope(100, signal));
    await settle();
    expect(getEventListeners(signal, "abort")).toHaveLength(1);

    end(held);
    await settle();

    expect(getEventListeners(signal, "abort")).toHaveLength(0);
    expect(vi.getTimerCount()).toBe(0);
  });
});

describe("engine/run/slots metrics", () => {
  it("records a zero wait for immediate starts, and the number of runs in flight", async () => {
    const { enqueue, counted } = open();

    const clients = [enqueue("a"), enqueue("b")];
    await settle();
    clients[1]?.release();
    clients[1]?.release();

    expect(counted).toEqual([
      "queued 0",
      "running 1",
      "queued 0",
      "running 2",
      "running 1",
    ]);
  });

  it("records the wait time of a queued run", async () => {
    const { enqueue, counted } = open({ maxConcurrentRuns: 1 });
    const first = enqueue("first");
    enqueue("second");
    await settle();

    await vi.advanceTimersByTimeAsync(1_500);
    first.release();

    expect(counted).toEqual([
      "queued 0",
      "running 1",
      "running 0",
      "running 1",
      "queued 1.5",
    ]);
  });

  it("counts a wait to grow as queue time", async () => {
    const { enqueue, counted } = open({ totalMb: 100 });
    const large = enqueue("large", { mb: 80 });
    const growing = enqueue("growing", { maxMb: 80 });
    await settle();
    void growing.slot.grow(50 * MiB);

    await vi.advanceTimersByTimeAsync(2_000);
    large.release();
    await vi.advanceTimersByTimeAsync(1_000);
    growing.release();

    expect(growing.slot.memoryWaitMs()).toBe(2_000);
    expect(counted).toContain("queued 2");
  });

  it.each([
    {
      name: "run memory",
      bounds: { totalMb: 1 },
      end: "deadline",
      want: ["denied pool 1", "queued 0.25"],
    },
    {
      name: "run memory",
      bounds: { totalMb: 1 },
      end: "cancelled",
      want: ["queued 0.25"],
    },
    {
      name: "a slot",
      bounds: { maxConcurrentRuns: 1 },
      end: "deadline",
      want: ["queued 0.25"],
    },
  ])(
    "records the wait time of a run whose wait for $name ends with the reason $end",
    async ({ bounds, end, want }) => {
      const { enqueue, counted } = open(bounds);
      enqueue("first", { mb: 1 });
      await settle();
      const before = counted.length;
      const gone = new AbortController();

      enqueue(
        "second",
        { mb: 1 },
        end === "deadline" ? scope(250) : scope(1_000, gone.signal),
      );
      await vi.advanceTimersByTimeAsync(250);
      gone.abort();
      await settle();

      expect(counted.slice(before)).toEqual(want);
    },
  );
});

describe("engine/run/slots close", () => {
  const want = "run-cancelled: waiting for a run slot: shutting down";

  it("fails every waiting run and starts none of them", async () => {
    const { slots, enqueue } = open({ totalMb: 10 });
    const held = enqueue("held", { mb: 5 });
    const waiting = [enqueue("large", { mb: 8 }), enqueue("small", { mb: 6 })];
    await settle();

    slots.close();
    await settle();

    expect(outcomes(...waiting)).toEqual([want, want]);
    expect(outcomes(held)).toEqual(["runs"]);
    held.release();
    expect(slots.running).toBe(0);
    expect(vi.getTimerCount()).toBe(0);
  });

  it("refuses new requests after close", async () => {
    const { slots, enqueue } = open();

    slots.close();
    const late = enqueue("late");
    await settle();

    expect(outcomes(late)).toEqual([want]);
    expect(slots.running).toBe(0);
  });
});

describe("engine/run/slots with random schedules", () => {
  /** `null` = no limit. */
  const STEP_CONCURRENCY = [null, 1, 2, 3] as const;

  const acquire = fc.record({
    do: fc.constant("acquire" as const),
    module: fc.nat(3),
    step: fc.nat(STEP_CONCURRENCY.length - 1),
    mb: fc.integer({ min: 1, max: 15 }),
  });
  const release = fc.record({
    do: fc.constant("release" as const),
    pick: fc.nat(),
  });
  const cancel = fc.record({
    do: fc.constant("cancel" as const),
    pick: fc.nat(),
  });
  const schedule = fc.array(
    fc.oneof(
      { weight: 4, arbitrary: acquire },
      { weight: 3, arbitrary: release },
      { weight: 1, arbitrary: cancel },
    ),
    { minLength: 1, maxLength: 60, size: "max" },
  );
  const bounds = fc.record({
    maxConcurrentRuns: fc.integer({ min: 1, max: 4 }),
    totalMb: fc.integer({ min: 1, max: 20 }),
  });

  interface Job extends Client {
    readonly module: number;
    readonly step: number;
    readonly mb: number;
    readonly caller: AbortController;
    released: boolean;
  }

  it("never exceeds a limit, starts every run in order, and leaks nothing", async () => {
    await fc.assert(
      fc.property(bounds, schedule, async (options, actions) => {
        const { slots, order, enqueue } = open(options);
        const jobs: Job[] = [];
        const holding = () =>
          jobs.filter(
            ({ outcome, released }) => outcome === "runs" && !released,
          );
        const waiting = () => jobs.filter(({ outcome }) => outcome === "waits");
        const releaseJob = (job: Job | undefined) => {
          if (job === undefined) return;
          job.released = true;
          job.release();
        };
        const check = () => {
          const running = holding();
          expect(slots.running).toBe(running.length);
          expect(running.length).toBeLessThanOrEqual(options.maxConcurrentRuns);
          const memory = running.reduce((sum, job) => sum + job.mb, 0);
          expect(memory).toBeLessThanOrEqual(options.totalMb);
          for (const [step, concurrency] of STEP_CONCURRENCY.entries()) {
            expect(
              running.filter((job) => job.step === step).length,
            ).toBeLessThanOrEqual(concurrency ?? Infinity);
          }
          if (running.length === 0) expect(waiting()).toEqual([]);
        };

        for (const action of actions) {
          if (action.do === "acquire") {
            const caller = new AbortController();
            const client = enqueue(
              String(jobs.length),
              {
                group: groupOf(action.module),
                stepKey: `step ${action.step}`,
                stepConcurrency: STEP_CONCURRENCY[action.step] ?? null,
                mb: action.mb,
              },
              scope(Infinity, caller.signal),
            );
            const job = Object.assign(client, {
              ...action,
              mb: Math.min(action.mb, options.totalMb),
              caller,
              released: false,
            });
            jobs.push(job);
          } else if (action.do === "release") {
            const running = holding();
            releaseJob(running[action.pick % running.length]);
          } else {
            const queue = waiting();
            queue[action.pick % queue.length]?.caller.abort();
          }
          await settle();
          check();
        }
        while (holding().length > 0) {
          releaseJob(holding()[0]);
          await settle();
          check();
        }

        for (const job of jobs) {
          const gone = job.caller.signal.aborted;
          expect(job.outcome === "runs").toBe(!gone);
        }
        const started = order.map((name) => jobs[Number(name)]);
        for (const [at, job] of started.entries()) {
          const overtaken = started
            .slice(at + 1)
            .find(
              (later) =>
                later?.module === job?.module &&
                later?.step === job?.step &&
                later?.mb === job?.mb &&
                Number(later?.name) < Number(job?.name),
            );
          expect(overtaken).toBeUndefined();
        }
        // Nothing leaked, so a run that needs all the memory starts immediately.
        const all = enqueue("all", {
          mb: options.totalMb,
          stepKey: "step 1",
          stepConcurrency: 1,
        });
        await settle();
        expect(all.outcome).toBe("runs");
      }),
      { numRuns: 100 },
    );
  });
});

describe("engine/run/slots createTurnEnd", () => {
  it("resolves for all callers in one event loop turn, in order, at the end of that turn", async () => {
    const turnEnd = createTurnEnd();
    const order: string[] = [];

    for (const name of ["a", "b", "c"]) {
      void turnEnd().then(() => order.push(name));
    }
    await Promise.resolve();
    expect(order).toEqual([]);
    await settle();

    expect(order).toEqual(["a", "b", "c"]);
  });

  it("returns a new promise in a later event-loop turn", async () => {
    const turnEnd = createTurnEnd();
    const first = turnEnd();
    await first;

    const second = turnEnd();

    expect(second).not.toBe(first);
    await second;
  });
});

describe("engine/run/slots shares", () => {
  const RUN = { mb: 16, maxMb: 512 };
  const CHART_DEFAULTS = { maxConcurrentRuns: 64, totalMb: 1024 };
  const flood = (enqueue, group, count, request = {}) =>
    Array.from({ length: count }, (_, index) =>
      enqueue(`${group.name.at(-1)}${index}`, { group, ...request }),
    );
  const running = (clients) =>
    clients.filter(({ outcome }) => outcome === "runs").length;

  it("schedules round-robin by tenant within limits.concurrency", async () => {
    const { slots, order, enqueue } = open();
    const step = { stepKey: "hook", stepConcurrency: 1 };
    const clients = [
      ...flood(enqueue, tenantGroup("a"), 3, step),
      ...flood(enqueue, tenantGroup("b"), 1, step),
    ];
    await settle();
    expect(order).toEqual(["a0"]);

    await drain(slots, clients);

    expect(order).toEqual(["a0", "b0", "a1", "a2"]);
  });

  it("gives a step that is alone more than half of the slots", async () => {
    const { enqueue } = open(CHART_DEFAULTS);

    const clients = flood(enqueue, groupOf(0), 100);
    await settle();

    expect(running(clients)).toBeGreaterThan(32);
  });

  it.each([
    { name: "slots", request: {} },
    { name: "memory", request: { mb: 64, maxMb: 512 } },
  ])(
    "leaves $name for others beside three flooding groups",
    async ({ request }) => {
      for (const kind of [groupOf, tenantGroup]) {
        const { enqueue } = open(CHART_DEFAULTS);
        for (const id of "abc") flood(enqueue, kind(id), 100, request);

        const tenant = enqueue("tenant", {
          ...RUN,
          group: tenantGroup("victim"),
        });
        const platform = enqueue("platform", RUN);
        await settle();

        expect(outcomes(tenant, platform)).toEqual(["runs", "runs"]);
      }
    },
  );

  it.each([
    ["tenants", tenantGroup],
    ["steps of one module", (key) => ({ ...groupOf("shared"), key })],
  ])(
    "leaves room for another module beside any number of %s",
    async (_, kind) => {
      const { enqueue } = open(CHART_DEFAULTS);
      for (let index = 0; index < 200; index++)
        flood(enqueue, kind(`t${index}`), 2, RUN);

      const platform = enqueue("platform", { ...RUN, mb: 64 });
      await settle();

      expect(platform.outcome).toBe("runs");
    },
  );

  it.each([
    { totalMb: 576, mb: 20 },
    { totalMb: 576, mb: 30 },
    { totalMb: 640, mb: 28 },
    { totalMb: 640, mb: 58 },
    { totalMb: 1024, mb: 58 },
  ])(
    "starts a platform run of $mb MB beside 40 tenants with such runs, in $totalMb MB",
    async ({ totalMb, mb }) => {
      const { enqueue } = open({ totalMb });
      const request = { mb, maxMb: 512 };
      for (let index = 0; index < 40; index++)
        flood(enqueue, tenantGroup(`${index}`), 4, request);

      const platform = enqueue("platform", request);
      await settle();

      expect(platform.outcome).toBe("runs");
    },
  );

  it.each([576, 640, 1024])(
    "starts a run of any ordinary size beside a step that is stuck with such runs, in %i MB",
    async (totalMb) => {
      for (let mb = 1; mb <= Math.min(64, totalMb - 512); mb++) {
        const { enqueue } = open({ totalMb });
        flood(enqueue, groupOf("stuck"), 30, { mb, maxMb: 512 });

        const healthy = enqueue("healthy", { mb, maxMb: 512 });
        await settle();

        expect(healthy.outcome, `${mb} MB`).toBe("runs");
      }
    },
  );

  it("starts a tenant's run of 58 MB beside two tenants that are stuck with such runs", async () => {
    const { enqueue } = open(CHART_DEFAULTS);
    const request = { mb: 58, maxMb: 520 };
    for (const name of "ab") flood(enqueue, tenantGroup(name), 12, request);

    const victim = enqueue("victim", { ...request, group: tenantGroup("c") });
    await settle();

    expect(victim.outcome).toBe("runs");
  });

  it("starts a step whose last XR was unusually large beside a hung run", async () => {
    const { enqueue } = open(CHART_DEFAULTS);
    enqueue("hung", { mb: 500, maxMb: 512, group: groupOf("hung") });

    const next = enqueue("next", {
      estimate: { bytes: 450 * MiB },
      maxMb: 512,
    });
    await settle();

    expect(next.outcome).toBe("runs");
  });

  it("starts a healthy Composition while its module hangs in six others", async () => {
    const { enqueue } = open(CHART_DEFAULTS);
    const composition = (key) => ({ ...groupOf("shared"), key });
    for (const key of "abcdef") flood(enqueue, composition(key), 100);

    const healthy = enqueue("healthy", { group: composition("g") });
    await settle();

    expect(healthy.outcome).toBe("runs");
  });

  it.each([
    { mb: 0, warmRounds: 2 },
    { mb: 12, warmRounds: 3 },
    { mb: 60, warmRounds: 12 },
    { mb: 100, warmRounds: 20 },
    { mb: 200, warmRounds: 30 },
  ])(
    "finishes the first burst of a $mb MB step at most three rounds later than a warm one",
    async ({ mb, warmRounds }) => {
      const { enqueue } = open(CHART_DEFAULTS);
      const request = { estimate: { bytes: 0 }, maxMb: 520 };
      /** In each round, the runs grow side by side, and those that got all their memory end. */
      async function countRounds() {
        const left = new Set(flood(enqueue, groupOf(0), 60, request));
        let rounds = 0;
        for (; left.size > 0; rounds++) {
          for (let size = 0; size <= mb; size++) {
            await settle();
            for (const { slot } of left)
              if (slot?.grantedBytes >= (size - 1) * MiB)
                void slot.grow(size * MiB);
          }
          await settle();
          const grown = [...left].filter(
            ({ slot }) => slot?.grantedBytes >= mb * MiB,
          );
          for (const client of grown) {
            left.delete(client);
            client.release(mb * MiB);
          }
        }
        return rounds;
      }

      expect(await countRounds()).toBeLessThanOrEqual(warmRounds + 3);
      expect(await countRounds()).toBe(warmRounds);
    },
  );

  it("names the tenant's share in the error when a waiting run's deadline passes", async () => {
    const { enqueue } = open();
    const request = { group: tenantGroup("a"), maxGroupRuns: 4 };
    flood(enqueue, request.group, 4, request);
    const late = enqueue("late", request, scope(100));

    await vi.advanceTimersByTimeAsync(100);

    expect(outcomes(late)).toEqual([
      "slot-wait: waiting for the tenant's share of run slots and memory: deadline exceeded",
    ]);
  });

  it("names a tenant in the metric, but not in another group's error", async () => {
    const { enqueue, waits } = open({ maxConcurrentRuns: 1 });
    enqueue("held", { group: tenantGroup("a") });
    const late = enqueue("late", { group: tenantGroup("b") }, scope(500));

    await vi.advanceTimersByTimeAsync(500);

    expect(outcomes(late)).toEqual([
      "slot-wait: waiting for a run slot (held by tenants' modules): deadline exceeded",
    ]);
    expect(waits).toEqual(["run-slots tenant a 0.5"]);
  });
});
