import { type Group, holderText, isTenant } from "../../common/group.js";
import type { Clock, Metrics, RequestScope } from "../../common/ports.js";
import { onRequestEnd } from "../../common/request-scope.js";
import { FairQueue } from "../../util/fair-queue.js";
import { Holdings, ORDINARY_BYTES } from "../../util/share.js";
import { EngineError } from "../error.js";
import { finishingOrder, type MemoryHolder, RunMemory } from "./run-memory.js";

/** The memory that the last run of a group and module needed. Its next runs start with that much. */
export interface MemoryEstimate {
  /** 0 until a run has ended. */
  bytes: number;
}

/** The resources that a run needs before it can start. */
export interface SlotRequest {
  readonly group: Group;
  /** The group's own limit on concurrent runs, besides its share. */
  readonly maxGroupRuns: number;
  /** Runs with equal keys share `stepConcurrency`. */
  readonly stepKey: string;
  /** `null` = no per-step limit. */
  readonly stepConcurrency: number | null;
  /** `null` = the run starts with `maxBytes`. */
  readonly estimate: MemoryEstimate | null;
  /** The memory to which the run may grow. */
  readonly maxBytes: number;
  /** Checks of cached responses have their own slots, and their own shares of run memory. */
  readonly isCheck?: boolean;
}

export interface SlotOptions {
  readonly maxConcurrentRuns: number;
  /** 0 = unbounded. */
  readonly maxTotalRunMemoryBytes: number;
}

/** A run's slot and memory. */
export interface Slot {
  readonly group: Group;
  /** The memory that the run may use now. Infinity = up to its limit. */
  readonly grantedBytes: number;
  /** Raises the grant to at least `bytes`. Returns a promise if the run must wait for that. */
  grow(bytes: number): Promise<void> | undefined;
  /**
   * Replaces the grant and the limit with `bytes`, once the sandbox has freed the run's memory. Never
   * raises the limit. Returns a promise if the grant must wait to grow.
   */
  resize(bytes: number): Promise<void> | undefined;
  /** The error for a deadline that passes now, if the run is waiting for memory. */
  deadlineError(): EngineError | null;
  /** How long the run has waited to grow. */
  memoryWaitMs(): number;
  /**
   * Idempotent.
   * @param neededBytes the most memory that the run needed, if it ran
   */
  release(neededBytes?: number): void;
}

/** Schedules runs within the concurrency and memory limits. */
export interface Slots {
  /** @throws EngineError slot-wait, run-cancelled */
  acquire(request: SlotRequest, scope: RequestScope): Promise<Slot>;
  /** Fails all current and future waits for a slot with run-cancelled. */
  close(): void;
}

type SlotMetrics = Pick<
  Metrics,
  "memoryDenied" | "runQueued" | "runsInFlight" | "waitedFor"
>;

interface Run extends MemoryHolder {
  readonly request: SlotRequest;
  /** The most that the run has asked for. */
  neededBytes: number;
  /** Set while the run waits to start, or to grow. */
  wait?: Wait | undefined;
  /** The total of the waits that have ended. */
  waitedMs: number;
}

interface Wait {
  readonly sinceMs: number;
  /** Why the wait began. */
  readonly blocker: Blocker;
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
 * Without an estimate, the first grant of a group's further runs is this part of the margin. With small
 * grants, they would fill their share before any had enough memory to finish.
 */
const FIRST_GRANT_PART = 1 / 8;

/**
 * Runs start round-robin across groups, and FIFO within each. Runs that wait to grow come before them,
 * in finishing order. A waiting run never blocks another group's.
 */
export function createSlots(
  options: SlotOptions,
  clock: Clock,
  metrics: SlotMetrics,
): Slots {
  const totalBytes = options.maxTotalRunMemoryBytes;
  const runSlots = new Holdings(options.maxConcurrentRuns);
  const checkSlots = new Holdings(options.maxConcurrentRuns);
  const memory = new RunMemory(totalBytes);
  const starting = new FairQueue<string, Run>();
  const growing = new Set<Run>();
  const stepRuns = new Map<string, number>();
  let closed = false;

  return {
    async acquire(request, scope) {
      if (closed) throw cancelled("shutting down");
      const run: Run = {
        request,
        group: request.group,
        isCheck: request.isCheck ?? false,
        // Unbounded run memory has the total 0. A run then holds its maximum from the start.
        maxBytes: Math.min(request.maxBytes, totalBytes),
        heldBytes: 0,
        neededBytes: 0,
        waitedMs: 0,
      };
      const blocker = blockerOf(run);
      if (blocker !== null) await waitToStart(run, blocker, scope);
      else {
        metrics.runQueued(0);
        start(run);
      }
      return slotOf(run);
    },
    close() {
      closed = true;
      for (const run of starting.items())
        endWait(run, cancelled("shutting down"));
    },
  };

  /** The grant with which a run starts or continues. */
  function nextGrantOf(run: Run): number {
    const { group, heldBytes, maxBytes, neededBytes, request } = run;
    if (request.estimate === null) return maxBytes;
    let expectedBytes = request.estimate.bytes;
    if (memory.byGroup.of(group) === heldBytes)
      // The group's only run must not wait because an earlier XR was unusually large.
      expectedBytes = Math.min(expectedBytes, ORDINARY_BYTES);
    else if (expectedBytes === 0 && heldBytes === 0 && neededBytes > 0)
      expectedBytes = FIRST_GRANT_PART * (totalBytes - maxBytes);
    const bytes = Math.max(expectedBytes, neededBytes, GROWTH * heldBytes);
    // Rounds up, so that a slightly larger request needs no further grant.
    return Math.min(maxBytes, Math.ceil(bytes / MEBIBYTE) * MEBIBYTE);
  }

  function hasMemoryFor(run: Run): boolean {
    return memory.admits(run, nextGrantOf(run));
  }

  function slotsFor({ isCheck }: Run): Holdings {
    return isCheck ? checkSlots : runSlots;
  }

  function blockerOf(run: Run): Blocker | null {
    const { group, maxGroupRuns, stepConcurrency, stepKey } = run.request;
    const slots = slotsFor(run);
    if ((stepRuns.get(stepKey) ?? 0) >= (stepConcurrency ?? Infinity))
      return { resource: "step" };
    if (slots.of(group) >= maxGroupRuns)
      return { resource: "run-slots", holder: group };
    if (!slots.admits(group, 1))
      return { resource: "run-slots", holder: slots.largest() ?? group };
    return hasMemoryFor(run) ? null : memoryBlocker(run);
  }

  function memoryBlocker({ group }: Run): Blocker {
    return {
      resource: "run-memory",
      holder: memory.byGroup.largest() ?? group,
    };
  }

  function start(run: Run): void {
    memory.set(run, nextGrantOf(run));
    count(run, 1);
  }

  function count(run: Run, change: 1 | -1): void {
    const { group, stepKey } = run.request;
    slotsFor(run).add(group, change);
    metrics.runsInFlight(runSlots.total);
    const runs = (stepRuns.get(stepKey) ?? 0) + change;
    if (runs === 0) stepRuns.delete(stepKey);
    else stepRuns.set(stepKey, runs);
  }

  function slotOf(run: Run): Slot {
    let isHeld = true;
    const startWaitMs = run.waitedMs;
    const slot = {
      group: run.group,
      grantedBytes: grantedBytesOf(run),
      grow(bytes: number) {
        if (!isHeld) return undefined;
        const update = () => void (slot.grantedBytes = grantedBytesOf(run));
        const waiting = grow(run, bytes);
        update();
        return waiting?.then(update);
      },
      resize(bytes: number) {
        // The run may have ended while an HTTP response waited for memory.
        endWait(run);
        run.maxBytes = Math.min(run.maxBytes, bytes);
        memory.set(run, Math.min(run.heldBytes, bytes));
        const waiting = slot.grow(bytes);
        advance();
        return waiting;
      },
      deadlineError: () =>
        run.wait ? deadlineError(run, memoryBlocker(run)) : null,
      memoryWaitMs: () => run.waitedMs - startWaitMs + currentWaitMs(run),
      release(neededBytes?: number) {
        if (!isHeld) return;
        isHeld = false;
        endWait(run);
        const memoryWaitMs = slot.memoryWaitMs();
        if (memoryWaitMs > 0) metrics.runQueued(memoryWaitMs / 1000);
        const { estimate } = run.request;
        if (estimate && neededBytes !== undefined) estimate.bytes = neededBytes;
        count(run, -1);
        memory.set(run, 0);
        // Runs that were queued while this run was active start before its group's next run.
        if (!run.isCheck) starting.endTurn(run.group.key);
        advance();
      },
    };
    return slot;
  }

  function grow(run: Run, neededBytes: number): Promise<void> | undefined {
    if (neededBytes <= grantedBytesOf(run)) return undefined;
    run.neededBytes = Math.max(run.neededBytes, neededBytes);
    if (run.wait === undefined && hasMemoryFor(run)) {
      memory.set(run, nextGrantOf(run));
      // The finishing order may have changed, which leaves room for others.
      advance();
      return undefined;
    }
    const wait = (run.wait ??= newWait(memoryBlocker(run)));
    growing.add(run);
    return new Promise((resolve) => wait.listeners.push(() => resolve()));
  }

  function waitToStart(
    run: Run,
    blocker: Blocker,
    scope: RequestScope,
  ): Promise<void> {
    const wait = (run.wait = newWait(blocker));
    starting.add(run, run.group.key);
    const stopWatching = onRequestEnd(scope, clock, (why) => {
      if (why === "cancelled") endWait(run, cancelled(why));
      else endWait(run, deadlineError(run, blockerOf(run) ?? blocker));
    });
    return new Promise((resolve, reject) =>
      wait.listeners.push((error) => {
        stopWatching();
        metrics.runQueued(run.waitedMs / 1000);
        if (error === undefined) resolve();
        else reject(error);
      }),
    );
  }

  function newWait(blocker: Blocker): Wait {
    return { sinceMs: clock.monotonicMs(), blocker, listeners: [] };
  }

  function currentWaitMs({ wait }: Run): number {
    return wait === undefined ? 0 : clock.monotonicMs() - wait.sinceMs;
  }

  function endWait(run: Run, error?: EngineError): void {
    const { wait } = run;
    if (wait === undefined) return;
    const waitMs = currentWaitMs(run);
    run.waitedMs += waitMs;
    run.wait = undefined;
    starting.delete(run);
    growing.delete(run);
    const { holder, resource } = wait.blocker;
    if (holder) metrics.waitedFor(resource, holder.name, waitMs / 1000);
    for (const listener of wait.listeners) listener(error);
  }

  /** Starts or resumes every waiting run that now fits. */
  function advance(): void {
    while (growing.size > 0 || starting.size > 0) {
      const grower = finishingOrder(growing).find(hasMemoryFor);
      const [run] = grower ? [grower] : (starting.take(startAdmitter()) ?? []);
      if (run === undefined) return;
      if (grower) memory.set(run, nextGrantOf(run));
      else start(run);
      endWait(run);
    }
  }

  /** Returns the test for one pass over the queue, which evaluates a blocked step only once. */
  function startAdmitter(): (run: Run) => "skip" | "start" {
    let blocked: Run | undefined;
    return (run) => {
      if (blocked && isAlike(blocked.request, run.request)) return "skip";
      if (blockerOf(run) === null) return "start";
      blocked = run;
      return "skip";
    };
  }

  function deadlineError(run: Run, { holder, resource }: Blocker): EngineError {
    if (resource === "run-memory") metrics.memoryDenied("pool", 1);
    let what = "the step's own runs (limits.concurrency)";
    if (holder?.key === run.group.key && isTenant(holder))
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

/** A request for a fixed amount of memory, which only its group's share limits. */
export function fixedRequest(group: Group, bytes: number): SlotRequest {
  return {
    group,
    maxGroupRuns: Infinity,
    stepKey: "",
    stepConcurrency: null,
    estimate: null,
    maxBytes: bytes,
  };
}

function grantedBytesOf({ heldBytes, maxBytes }: Run): number {
  return heldBytes < maxBytes ? heldBytes : Infinity;
}

function isAlike(a: SlotRequest, b: SlotRequest): boolean {
  return (
    a.group.key === b.group.key &&
    a.stepKey === b.stepKey &&
    a.maxGroupRuns === b.maxGroupRuns &&
    a.maxBytes === b.maxBytes &&
    a.estimate === b.estimate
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
