import { type Group, holderText, TENANTS } from "../../common/group.js";
import type { Clock, Metrics, RequestScope } from "../../common/ports.js";
import { onRequestEnd } from "../../common/request-scope.js";
import { FairQueue } from "../../util/fair-queue.js";
import { Holdings } from "../../util/share.js";
import { EngineError } from "../error.js";
import { type MemoryHolder, RunMemory } from "./run-memory.js";

/** The resources that a run needs before it can start. */
export interface SlotRequest {
  readonly group: Group;
  /** The group's own limit on concurrent runs, besides its share. */
  readonly maxGroupRuns: number;
  /** Runs with equal keys share `stepConcurrency`. */
  readonly stepKey: string;
  /** `null` = no per-step limit. */
  readonly stepConcurrency: number | null;
  /** The memory with which the run starts. */
  readonly initialBytes: number;
  /** The memory to which it may grow. */
  readonly maxBytes: number;
}

export interface SlotOptions {
  readonly maxConcurrentRuns: number;
  /** 0 = unbounded. */
  readonly maxTotalRunMemoryBytes: number;
}

/** A run's slot and memory. */
export interface Slot {
  /** Equal for the concurrent runs of one group. */
  readonly groupId: number;
  /** The memory that the run may use now. Infinity = up to its limit. */
  readonly grantedBytes: number;
  /** Raises the grant to at least `bytes`. Returns a promise if the run must wait for that. */
  grow(bytes: number): Promise<void> | undefined;
  /** The error for a deadline that passes now, if the run is waiting for memory. */
  deadlineError(): EngineError | null;
  /** Idempotent. */
  release(): void;
}

/** Schedules runs within the concurrency and memory limits. */
export interface Slots {
  /** @throws EngineError slot-wait, run-cancelled */
  acquire(request: SlotRequest, scope: RequestScope): Promise<Slot>;
  /** The number of runs that hold a slot. */
  readonly running: number;
  /** Fails all current and future waits for a slot with run-cancelled. */
  close(): void;
}

type SlotMetrics = Pick<
  Metrics,
  "memoryDenied" | "runQueued" | "runsInFlight" | "waitedFor"
>;

interface Run extends MemoryHolder {
  readonly request: SlotRequest;
  /** Set while the run waits to start, or to grow. */
  wait?: Wait | undefined;
}

interface Wait {
  readonly sinceMs: number;
  /** Why the wait began. */
  readonly blocker: Blocker;
  bytes: number;
  /** Each is called once, without an error if the run may continue. */
  readonly listeners: ((error?: EngineError) => void)[];
}

type Blocker =
  | { readonly resource: "run-memory" | "run-slots"; readonly holder: Group }
  | { readonly resource: "step"; readonly holder?: undefined };

const MEBIBYTE = 1024 * 1024;
/** A grant grows by at least this factor, so that a growing run asks rarely. */
const GROWTH = 1.125;

/**
 * Scheduling is round-robin across groups, and FIFO within each. Runs that wait to grow come before
 * runs that wait to start. A waiting run never blocks another group's.
 */
export function createSlots(
  options: SlotOptions,
  clock: Clock,
  metrics: SlotMetrics,
): Slots {
  const totalBytes = options.maxTotalRunMemoryBytes;
  const slots = new Holdings(options.maxConcurrentRuns);
  const memory = new RunMemory(totalBytes);
  const starting = new FairQueue<string, Run>();
  const growing = new FairQueue<string, Run>();
  const stepRuns = new Map<string, number>();
  const groupIds = new Map<string, number>();
  let lastGroupId = 0;
  let closed = false;

  return {
    get running() {
      return slots.total;
    },
    async acquire(request, scope) {
      if (closed) throw cancelled("shutting down");
      // Without a total, every run has the maximum 0, and so all that it may use.
      const maxBytes = Math.min(request.maxBytes, totalBytes);
      const run: Run = {
        request,
        group: request.group,
        maxBytes,
        heldBytes: 0,
      };
      const bytes = grantFor(run, request.initialBytes);
      const blocker = blockerOf(run, bytes);
      if (blocker !== null) await waitToStart(run, blocker, bytes, scope);
      else {
        metrics.runQueued(0);
        start(run, bytes);
      }
      return slotOf(run);
    },
    close() {
      closed = true;
      for (const run of starting.items())
        endWait(run, cancelled("shutting down"));
    },
  };

  function blockerOf(run: Run, bytes: number): Blocker | null {
    const { group, maxGroupRuns, stepConcurrency, stepKey } = run.request;
    if ((stepRuns.get(stepKey) ?? 0) >= (stepConcurrency ?? Infinity))
      return { resource: "step" };
    if (slots.of(group) >= maxGroupRuns)
      return { resource: "run-slots", holder: group };
    if (!slots.admits(group, 1))
      return { resource: "run-slots", holder: slots.largest() ?? group };
    return memory.admits(run, bytes) ? null : memoryBlocker(run);
  }

  function memoryBlocker({ group }: Run): Blocker {
    return {
      resource: "run-memory",
      holder: memory.byGroup.largest() ?? group,
    };
  }

  function start(run: Run, bytes: number): void {
    count(run.request, 1);
    memory.set(run, bytes);
  }

  function count({ group, stepKey }: SlotRequest, change: 1 | -1): void {
    if (slots.of(group) === 0)
      groupIds.set(group.key, (lastGroupId = (lastGroupId + 1) >>> 0));
    slots.add(group, change);
    if (slots.of(group) === 0) groupIds.delete(group.key);
    metrics.runsInFlight(slots.total);
    const runs = (stepRuns.get(stepKey) ?? 0) + change;
    if (runs === 0) stepRuns.delete(stepKey);
    else stepRuns.set(stepKey, runs);
  }

  function slotOf(run: Run): Slot {
    let isHeld = true;
    const slot = {
      groupId: groupIds.get(run.group.key) ?? 0,
      grantedBytes: grantedBytesOf(run),
      grow(bytes: number) {
        if (!isHeld) return undefined;
        const update = () => void (slot.grantedBytes = grantedBytesOf(run));
        const waiting = grow(run, bytes);
        update();
        return waiting?.then(update);
      },
      deadlineError: () =>
        run.wait ? deadlineError(run, memoryBlocker(run)) : null,
      release() {
        if (!isHeld) return;
        isHeld = false;
        endWait(run);
        count(run.request, -1);
        memory.set(run, 0);
        // Runs that were queued while this run was active start before its group's next run.
        starting.endTurn(run.group.key);
        advance();
      },
    };
    return slot;
  }

  function grow(run: Run, neededBytes: number): Promise<void> | undefined {
    if (neededBytes <= grantedBytesOf(run)) return undefined;
    const bytes = grantFor(run, Math.max(neededBytes, run.heldBytes * GROWTH));
    if (run.wait === undefined && memory.admits(run, bytes)) {
      memory.set(run, bytes);
      // The run may have become the largest, which leaves room for others.
      advance();
      return undefined;
    }
    const wait = (run.wait ??= newWait(memoryBlocker(run), bytes));
    wait.bytes = Math.max(wait.bytes, bytes);
    growing.add(run, run.group.key);
    return new Promise((resolve) => wait.listeners.push(() => resolve()));
  }

  function waitToStart(
    run: Run,
    blocker: Blocker,
    bytes: number,
    scope: RequestScope,
  ): Promise<void> {
    const wait = (run.wait = newWait(blocker, bytes));
    starting.add(run, run.group.key);
    const stopWatching = onRequestEnd(scope, clock, (why) => {
      if (why === "cancelled") endWait(run, cancelled(why));
      else endWait(run, deadlineError(run, blockerOf(run, bytes) ?? blocker));
    });
    return new Promise((resolve, reject) =>
      wait.listeners.push((error) => {
        stopWatching();
        metrics.runQueued((clock.monotonicMs() - wait.sinceMs) / 1000);
        if (error === undefined) resolve();
        else reject(error);
      }),
    );
  }

  function newWait(blocker: Blocker, bytes: number): Wait {
    return { sinceMs: clock.monotonicMs(), blocker, bytes, listeners: [] };
  }

  function endWait(run: Run, error?: EngineError): void {
    const { wait } = run;
    if (wait === undefined) return;
    run.wait = undefined;
    starting.delete(run);
    growing.delete(run);
    const { holder, resource } = wait.blocker;
    const seconds = (clock.monotonicMs() - wait.sinceMs) / 1000;
    if (holder) metrics.waitedFor(resource, holder.name, seconds);
    for (const listener of wait.listeners) listener(error);
  }

  /** Starts or resumes every waiting run that now fits. */
  function advance(): void {
    const wanted = (run: Run) => run.wait?.bytes ?? 0;
    while (growing.size > 0 || starting.size > 0) {
      const [grower] =
        growing.take((run) =>
          memory.admits(run, wanted(run)) ? "start" : "skip",
        ) ?? [];
      const [run] = grower ? [grower] : (starting.take(startAdmitter()) ?? []);
      if (run === undefined) return;
      if (grower) memory.set(run, wanted(run));
      else start(run, wanted(run));
      endWait(run);
    }
  }

  /** Returns the test for one pass over the queue, which evaluates a blocked step only once. */
  function startAdmitter(): (run: Run) => "skip" | "start" {
    let blocked: Run | undefined;
    return (run) => {
      if (blocked && isAlike(blocked, run)) return "skip";
      if (blockerOf(run, run.wait?.bytes ?? 0) === null) return "start";
      blocked = run;
      return "skip";
    };
  }

  function deadlineError(run: Run, { holder, resource }: Blocker): EngineError {
    if (resource === "run-memory") metrics.memoryDenied("pool", 1);
    let what = "the step's own runs (limits.concurrency)";
    if (holder?.family === TENANTS && holder.key === run.group.key)
      what = "the tenant's share of run slots and memory";
    else if (holder)
      what = `${resource === "run-slots" ? "a run slot" : "run memory"} (held by ${holderText(holder)})`;
    return new EngineError(
      "slot-wait",
      `waiting for ${what}: deadline exceeded`,
      holder ? { detail: `held by ${holder.name}` } : {},
    );
  }
}

/** Rounds up, so that a slightly larger request needs no further grant. */
function grantFor({ maxBytes }: Run, bytes: number): number {
  return Math.min(maxBytes, Math.ceil(bytes / MEBIBYTE) * MEBIBYTE);
}

function grantedBytesOf({ heldBytes, maxBytes }: Run): number {
  return heldBytes < maxBytes ? heldBytes : Infinity;
}

function isAlike({ request: a, wait }: Run, other: Run): boolean {
  const b = other.request;
  return (
    a.group.key === b.group.key &&
    a.stepKey === b.stepKey &&
    a.maxGroupRuns === b.maxGroupRuns &&
    a.maxBytes === b.maxBytes &&
    wait?.bytes === other.wait?.bytes
  );
}

function cancelled(why: string): EngineError {
  return new EngineError("run-cancelled", `waiting for a run slot: ${why}`);
}

/**
 * Returns a function whose promise resolves at the end of the current event-loop turn, for all
 * callers in that turn together.
 *
 * Runs that start together wake the sandbox thread once. Starting each run while requests are still
 * being read wakes the thread every time, which costs more than running a tiny guest: a third of
 * all CPU time at 64 concurrent requests.
 */
export function createTurnEnd(): () => Promise<void> {
  let end: Promise<void> | null = null;
  return () => {
    end ??= new Promise((resolve) => {
      setImmediate(() => {
        end = null;
        resolve();
      });
    });
    return end;
  };
}
