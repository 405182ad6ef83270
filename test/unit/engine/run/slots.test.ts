import { getEventListeners } from "node:events";

import fc from "fast-check";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import { EngineError } from "../../../../src/engine/error.js";
import {
  createSlots,
  type SlotOptions,
  type SlotRequest,
  type Slots,
  createTurnEnd,
} from "../../../../src/engine/run/slots.js";
import type { RequestScope } from "../../../../src/common/ports.js";
import { clock, scope, tenantScope } from "../../../support/engine.js";
import { recordingMetrics } from "../../function/fixtures.js";
import { digestOf, settle, useFakeTime } from "../fixtures.js";

beforeEach(useFakeTime);
afterEach(() => {
  vi.useRealTimers();
});

/** A slot request and its current state. */
interface Client {
  readonly name: string;
  outcome: "waits" | "runs" | EngineError;
  release: () => void;
}

/** Slots that record the order in which requests start. */
function open(options: Partial<SlotOptions> = {}) {
  const metrics = recordingMetrics();
  const slots = createSlots(
    {
      maxConcurrentRuns: 0,
      maxTotalRunMemoryBytes: 0,
      maxRunMemoryBytes: 512,
      maxTenantRuns: 4,
      ...options,
    },
    clock,
    metrics,
  );
  const order: string[] = [];
  const enqueue = (
    name: string,
    request: Partial<SlotRequest> = {},
    within: RequestScope = scope(),
  ): Client => {
    const client: Client = { name, outcome: "waits", release: () => undefined };
    slots
      .acquire(
        {
          module: digestOf(0),
          stepKey: name,
          stepConcurrency: null,
          memoryBytes: 1,
          ...request,
        },
        within,
      )
      .then(
        (release) => {
          client.outcome = "runs";
          client.release = release;
          order.push(name);
        },
        (thrown: unknown) => {
          client.outcome = thrown as EngineError;
        },
      );
    return client;
  };
  return { slots, order, enqueue, counted: metrics.counted };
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
async function drain(slots: Slots, clients: readonly Client[]): Promise<void> {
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

    for (let n = 0; n < 1_000; n++) enqueue(`${n}`, { memoryBytes: 2 ** 40 });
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
    const clients = [enqueue("held", { module: digestOf(9) })];
    for (const name of ["a1", "a2", "a3", "a4", "b1", "b2", "c1"]) {
      const module = digestOf(name.charCodeAt(0));
      clients.push(enqueue(name, { module }));
    }
    await settle();

    await drain(slots, clients);

    expect(order.slice(1)).toEqual(["a1", "b1", "c1", "a2", "b2", "a3", "a4"]);
  });

  it("makes a newly queued module wait for at most one run of each other module", async () => {
    const { slots, order, enqueue } = open({ maxConcurrentRuns: 1 });
    const clients = ["a1", "a2", "a3"].map((name) => enqueue(name));
    await settle();

    clients.push(enqueue("b1", { module: digestOf(1) }), enqueue("a4"));
    await drain(slots, clients);

    expect(order).toEqual(["a1", "a2", "b1", "a3", "a4"]);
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
      enqueue("other module", { module: digestOf(1) }),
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
      enqueue("one module", { ...step, module: digestOf(1) }),
      enqueue("another", { ...step, module: digestOf(2) }),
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
    const first = enqueue("first", { ...step, module: digestOf(1) });
    const passing = enqueue("passing", { module: digestOf(2) });
    enqueue("second", { ...step, module: digestOf(1) });
    enqueue("later", { module: digestOf(2) });
    await settle();

    first.release();
    passing.release();
    await settle();

    expect(order).toEqual(["first", "passing", "second", "later"]);
  });
});

describe("engine/run/slots run memory", () => {
  it("does not let smaller runs overtake and starve a run that waits for memory", async () => {
    const { order, enqueue } = open({ maxTotalRunMemoryBytes: 10 });
    const half = enqueue("half", { memoryBytes: 5 });
    const large = enqueue("large", { memoryBytes: 8, module: digestOf(1) });
    const small = enqueue("small", { memoryBytes: 1, module: digestOf(2) });
    await settle();
    expect(outcomes(half, large, small)).toEqual(["runs", "waits", "waits"]);

    half.release();
    await settle();

    expect(order).toEqual(["half", "large", "small"]);
  });

  it("lets runs use exactly the total memory", async () => {
    const { enqueue } = open({ maxTotalRunMemoryBytes: 10 });

    const clients = [4, 6, 1].map((memoryBytes) =>
      enqueue(`${memoryBytes}`, { memoryBytes }),
    );
    await settle();

    expect(outcomes(...clients)).toEqual(["runs", "runs", "waits"]);
  });

  it("runs a request larger than the total memory alone", async () => {
    const { enqueue } = open({ maxTotalRunMemoryBytes: 10 });
    const small = enqueue("small", { memoryBytes: 1 });
    const huge = enqueue("huge", { memoryBytes: 1_000 });
    const after = enqueue("after", { memoryBytes: 1 });
    await settle();
    expect(outcomes(small, huge, after)).toEqual(["runs", "waits", "waits"]);

    small.release();
    await settle();
    expect(outcomes(huge, after)).toEqual(["runs", "waits"]);
    huge.release();
    await settle();

    expect(outcomes(after)).toEqual(["runs"]);
  });

  it("reserves no memory for a run that waits for its step's limit", async () => {
    const { enqueue } = open({ maxTotalRunMemoryBytes: 10 });
    const step = { stepKey: "step", stepConcurrency: 1, memoryBytes: 6 };
    enqueue("first", step);
    const second = enqueue("second", step);
    const other = enqueue("other", { memoryBytes: 4 });
    await settle();

    expect(outcomes(second, other)).toEqual(["waits", "runs"]);
  });
});

describe("engine/run/slots deadlines and cancellation", () => {
  it.each([
    {
      name: "a slot",
      options: { maxConcurrentRuns: 1 },
      request: {},
      want: "slot-wait: waiting for a run slot: deadline exceeded",
    },
    {
      name: "its step's limit",
      options: {},
      request: { stepKey: "step", stepConcurrency: 1 },
      want: "slot-wait: waiting for the step's own runs (limits.concurrency): deadline exceeded",
    },
    {
      name: "memory",
      options: { maxTotalRunMemoryBytes: 10 },
      request: { memoryBytes: 6 },
      want: "slot-wait: waiting for run memory: deadline exceeded",
    },
    {
      name: "earlier runs",
      options: { maxTotalRunMemoryBytes: 20 },
      request: { memoryBytes: 11 },
      waiter: { memoryBytes: 1 },
      between: { memoryBytes: 15 },
      want: "slot-wait: waiting for a run slot: deadline exceeded",
    },
  ])(
    "reports at the deadline that the run was waiting for $name",
    async ({ options, request, waiter, between, want }) => {
      const { slots, enqueue } = open(options);
      enqueue("held", request);
      if (between !== undefined) enqueue("between", between);
      const waiting = enqueue("waiting", waiter ?? request, scope(500));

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
      want: "slot-wait: waiting for a run slot: deadline exceeded",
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

  it("unblocks later runs when a run stops waiting for memory", async () => {
    const { enqueue } = open({ maxTotalRunMemoryBytes: 10 });
    enqueue("held", { memoryBytes: 5 });
    const large = enqueue("large", { memoryBytes: 8 }, scope(100));
    const small = enqueue("small", { memoryBytes: 2, module: digestOf(1) });
    const same = enqueue("same module", { memoryBytes: 2 });
    await settle();
    expect(outcomes(small, same)).toEqual(["waits", "waits"]);

    await vi.advanceTimersByTimeAsync(100);

    expect(outcomes(small, same)).toEqual(["runs", "runs"]);
    expect((large.outcome as EngineError).code).toBe("slot-wait");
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
      ...["queued 0", "running 1", "queued 0", "running 2", "running 1"],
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
      ...["queued 0", "running 1", "running 0", "running 1", "queued 1.5"],
    ]);
  });

  it.each([
    {
      name: "run memory",
      bounds: { maxTotalRunMemoryBytes: 1 },
      end: "deadline",
      want: ["denied pool 1", "queued 0.25"],
    },
    {
      name: "run memory",
      bounds: { maxTotalRunMemoryBytes: 1 },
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
      enqueue("first");
      await settle();
      const before = counted.length;
      const gone = new AbortController();

      enqueue(
        "second",
        {},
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
    const { slots, enqueue } = open({ maxTotalRunMemoryBytes: 10 });
    const held = enqueue("held", { memoryBytes: 5 });
    // Without `close`, removing the large waiter would let the small one start.
    const waiting = [enqueue("large", { memoryBytes: 8 }), enqueue("small")];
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
    memoryBytes: fc.integer({ min: 1, max: 15 }),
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
    maxTotalRunMemoryBytes: fc.integer({ min: 1, max: 20 }),
  });

  interface Job extends Client {
    readonly module: number;
    readonly step: number;
    readonly memoryBytes: number;
    readonly caller: AbortController;
    released: boolean;
  }

  it("never exceeds a limit, starts every run in order, and leaks nothing", async () => {
    await fc.assert(
      fc.asyncProperty(bounds, schedule, async (options, actions) => {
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
          const memory = running.reduce((sum, job) => sum + job.memoryBytes, 0);
          expect(memory).toBeLessThanOrEqual(options.maxTotalRunMemoryBytes);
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
                module: digestOf(action.module),
                stepKey: `step ${action.step}`,
                stepConcurrency: STEP_CONCURRENCY[action.step] ?? null,
                memoryBytes: action.memoryBytes,
              },
              scope(Infinity, caller.signal),
            );
            const job = Object.assign(client, {
              ...action,
              memoryBytes: Math.min(
                action.memoryBytes,
                options.maxTotalRunMemoryBytes,
              ),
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
                Number(later?.name) < Number(job?.name),
            );
          expect(overtaken).toBeUndefined();
        }
        // Nothing leaked, so a run that needs all the memory starts immediately.
        const all = enqueue("all", {
          memoryBytes: options.maxTotalRunMemoryBytes,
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

describe("engine/run/slots tenants", () => {
  /** Queues `count` runs for a tenant, each with a different digest. */
  function flood(enqueue, tenant, count, request = {}) {
    return Array.from({ length: count }, (_, index) =>
      enqueue(
        `${tenant}${index}`,
        { module: digestOf(index), ...request },
        tenantScope(tenant),
      ),
    );
  }
  const running = (clients) =>
    clients.filter(({ outcome }) => outcome === "runs").length;

  it("schedules round-robin by tenant, not by digest", async () => {
    const { slots, order, enqueue } = open({ maxConcurrentRuns: 1 });
    const clients = [...flood(enqueue, "a", 4), ...flood(enqueue, "b", 2)];
    await settle();

    await drain(slots, clients);

    expect(order).toEqual(["a0", "b0", "a1", "b1", "a2", "a3"]);
  });

  it("schedules round-robin by tenant within limits.concurrency", async () => {
    const { slots, order, enqueue } = open();
    const step = { stepKey: "hook", stepConcurrency: 1 };
    const clients = [
      ...flood(enqueue, "a", 3, step),
      ...flood(enqueue, "b", 1, step),
    ];
    await settle();
    expect(order).toEqual(["a0"]);

    await drain(slots, clients);

    expect(order).toEqual(["a0", "b0", "a1", "a2"]);
  });

  it.each([
    { name: "slots", options: { maxConcurrentRuns: 16 }, memoryBytes: 1 },
    {
      name: "memory",
      options: { maxTotalRunMemoryBytes: 1536 },
      memoryBytes: 128,
    },
    {
      name: "memory (even at the largest memory limit)",
      options: { maxTotalRunMemoryBytes: 1536 },
      memoryBytes: 512,
    },
  ])(
    "three tenants that flood the queue leave $name for a fourth tenant and for the platform",
    async ({ options, memoryBytes }) => {
      const { enqueue } = open({ ...options, maxTenantRuns: 100 });
      const hostile = ["a", "b", "c"].flatMap((tenant) =>
        flood(enqueue, tenant, 50, { memoryBytes }),
      );
      await settle();

      const victim = enqueue(
        "victim",
        { memoryBytes: 32 },
        tenantScope("victim"),
      );
      const platform = enqueue("platform", { memoryBytes: 512 });
      await settle();

      expect(running(hostile)).toBeGreaterThan(0);
      expect(outcomes(victim, platform)).toEqual(["runs", "runs"]);
    },
  );

  it("any number of tenants leaves room for the platform's largest run", async () => {
    const { enqueue } = open({
      maxConcurrentRuns: 64,
      maxTotalRunMemoryBytes: 1536,
    });
    for (let index = 0; index < 200; index++)
      flood(enqueue, `t${index}-`, 2, { memoryBytes: 32 });

    const platform = enqueue("platform", { memoryBytes: 512 });
    await settle();

    expect(platform.outcome).toBe("runs");
  });

  it("a tenant's large run is not starved by small runs", async () => {
    const { enqueue } = open({ maxTotalRunMemoryBytes: 1536 });
    const small = ["a", "b", "c"].flatMap((tenant) =>
      flood(enqueue, tenant, 30, { memoryBytes: 128 }),
    );
    const large = enqueue("large", { memoryBytes: 512 }, tenantScope("large"));
    await settle();
    expect(large.outcome).toBe("waits");

    for (const client of small.filter(({ outcome }) => outcome === "runs"))
      client.release();
    await settle();

    expect(large.outcome).toBe("runs");
  });

  it("limits a tenant's concurrent runs, unless they have egress", async () => {
    const { enqueue } = open();
    const computing = flood(enqueue, "a", 10);
    const fetching = flood(enqueue, "b", 10, { hasEgress: true });
    await settle();

    expect([running(computing), running(fetching)]).toEqual([4, 10]);
  });

  it("names the tenant's share in the error when a waiting run's deadline passes", async () => {
    const { enqueue } = open();
    flood(enqueue, "a", 4);
    const late = enqueue("late", {}, tenantScope("a", scope(100)));

    await vi.advanceTimersByTimeAsync(100);

    expect(outcomes(late)).toEqual([
      "slot-wait: waiting for the tenant's share of run slots and memory: deadline exceeded",
    ]);
  });

  it("every run starts eventually, within the limits", async () => {
    const runs = fc.array(
      fc.tuple(
        fc.constantFrom("a", "b", "c", null),
        fc.integer({ min: 1, max: 30 }),
      ),
      { maxLength: 25 },
    );
    await fc.assert(
      fc.asyncProperty(
        fc.integer({ min: 1, max: 6 }),
        fc.integer({ min: 30, max: 90 }),
        runs,
        async (maxConcurrentRuns, maxTotalRunMemoryBytes, wanted) => {
          const { enqueue } = open({
            maxConcurrentRuns,
            maxTotalRunMemoryBytes,
            maxRunMemoryBytes: 30,
          });
          let left = wanted.map(([tenant, memoryBytes]) => ({
            memoryBytes,
            client: enqueue("run", { memoryBytes }, tenantScope(tenant)),
          }));
          while (left.length > 0) {
            await settle();
            const active = left.filter(
              ({ client }) => client.outcome === "runs",
            );
            expect(active.length).toBeGreaterThan(0);
            expect(active.length).toBeLessThanOrEqual(maxConcurrentRuns);
            expect(
              active.reduce((sum, one) => sum + one.memoryBytes, 0),
            ).toBeLessThanOrEqual(maxTotalRunMemoryBytes);
            active[0].client.release();
            left = left.filter((one) => one !== active[0]);
          }
        },
      ),
    );
  });
});
