import type {
  Clock,
  Digest,
  Metrics,
  RequestScope,
  Tenant,
} from "../../common/ports.js";
import { type Admittance, FairQueue } from "../../util/fair-queue.js";
import { type RunResources, TenantShare } from "./tenant-share.js";
import { EngineError } from "../error.js";
import { onRequestEnd } from "../../common/request-scope.js";

/** The resources that a run needs before it can start. */
export interface SlotRequest {
  /** Platform runs are queued per module, and tenant runs per tenant. */
  readonly module: Digest;
  /**
   * Whether the run has egress. Such runs may mostly wait on I/O, so they are exempt from
   * `maxTenantRuns`. Default false.
   */
  readonly hasEgress?: boolean;
  /** Runs with equal keys share `stepConcurrency`. */
  readonly stepKey: string;
  /** `null` = no per-step limit. */
  readonly stepConcurrency: number | null;
  /** Reserved in full before the run starts, so a running module never waits for memory. */
  readonly memoryBytes: number;
}

/** For `maxConcurrentRuns` and `maxTotalRunMemoryBytes`, 0 = unbounded. */
export interface SlotOptions {
  readonly maxConcurrentRuns: number;
  readonly maxTotalRunMemoryBytes: number;
  /**
   * The largest memory limit of a run. Tenants must leave this much memory free for the platform.
   */
  readonly maxRunMemoryBytes: number;
  /**
   * The maximum number of concurrent runs per tenant. Runs share the workers in time slices, so
   * this bounds a tenant's CPU share.
   */
  readonly maxTenantRuns: number;
}

/** Schedules runs within the concurrency and memory limits. */
export interface Slots {
  /**
   * Resolves to an idempotent function that releases the slot.
   * @throws EngineError slot-wait, run-cancelled
   */
  acquire(request: SlotRequest, scope: RequestScope): Promise<() => void>;
  /** The number of runs that hold a slot. */
  readonly running: number;
  /** Fails all current and future waits with run-cancelled. */
  close(): void;
}

type SlotMetrics = Pick<Metrics, "memoryDenied" | "runQueued" | "runsInFlight">;

/**
 * Scheduling is round-robin across tenants and platform modules, and FIFO within each. Other runs
 * may overtake a run that waits for its step's concurrency limit or its tenant's share. They may
 * not overtake one that waits for memory, because a large run would starve behind small ones.
 */
export function createSlots(
  options: SlotOptions,
  clock: Clock,
  metrics: SlotMetrics,
): Slots {
  const maxRuns = options.maxConcurrentRuns || Infinity;
  const maxMemoryBytes = options.maxTotalRunMemoryBytes || Infinity;
  const share = new TenantShare(
    { runs: maxRuns, memoryBytes: maxMemoryBytes },
    options.maxRunMemoryBytes,
  );
  const queue = new FairQueue<string, Waiter>();
  const waiters = new Set<(error: EngineError) => void>();
  const stepRuns = new Map<string, number>();
  let running = 0;
  let memoryBytes = 0;
  let closed = false;

  return {
    get running() {
      return running;
    },
    async acquire(request, scope) {
      if (closed) throw shuttingDown();
      const tenant = scope.demand?.tenant ?? null;
      const waiter: Waiter = {
        request,
        tenant,
        group: tenant === null ? request.module : `tenant ${tenant}`,
        // Capped at the total run memory, because a larger request would never fit. A capped run
        // runs alone.
        need: {
          runs: 1,
          memoryBytes: Math.min(request.memoryBytes, maxMemoryBytes),
        },
        start: () => undefined,
      };
      if (queue.size === 0 && blockedBy(waiter) === null) {
        metrics.runQueued(0);
        return take(waiter);
      }
      return await waitFor(waiter, scope);
    },
    close() {
      closed = true;
      for (const abandon of [...waiters]) abandon(shuttingDown());
    },
  };

  function blockedBy(waiter: Waiter): Blocker | null {
    if (running >= maxRuns) return "a run slot";
    if (stepIsFull(waiter.request))
      return "the step's own runs (limits.concurrency)";
    if (!isWithinShare(waiter))
      return "the tenant's share of run slots and memory";
    if (memoryBytes + waiter.need.memoryBytes > maxMemoryBytes)
      return "run memory";
    return null;
  }

  function stepIsFull({ stepKey, stepConcurrency }: SlotRequest): boolean {
    return (
      stepConcurrency !== null &&
      (stepRuns.get(stepKey) ?? 0) >= stepConcurrency
    );
  }

  function isWithinShare({ need, request, tenant }: Waiter): boolean {
    if (tenant === null) return true;
    const hasCpu =
      request.hasEgress === true ||
      share.runsOf(tenant) < options.maxTenantRuns;
    return hasCpu && share.admits(tenant, need);
  }

  function take({ group, need, request, tenant }: Waiter): () => void {
    running += 1;
    metrics.runsInFlight(running);
    memoryBytes += need.memoryBytes;
    if (tenant !== null) share.count(tenant, need, 1);
    stepRuns.set(request.stepKey, (stepRuns.get(request.stepKey) ?? 0) + 1);
    let held = true;
    return () => {
      if (!held) return;
      held = false;
      running -= 1;
      metrics.runsInFlight(running);
      memoryBytes -= need.memoryBytes;
      const left = (stepRuns.get(request.stepKey) ?? 1) - 1;
      if (left === 0) stepRuns.delete(request.stepKey);
      else stepRuns.set(request.stepKey, left);
      if (tenant !== null) {
        share.count(tenant, need, -1);
        // Runs that were queued while this run was active start before this tenant's next run.
        queue.endTurn(group);
      }
      startWaiters();
    };
  }

  function startWaiters(): void {
    while (!closed && running < maxRuns && queue.size > 0) {
      const [next] = queue.take(createAdmitter()) ?? [];
      if (next === undefined) return;
      next.start(take(next));
    }
  }

  /** Returns the admission function for one pass over the queue. */
  function createAdmitter(): (waiter: Waiter) => Admittance {
    // While a tenant's only run waits for capacity, other tenants are limited to one small run
    // each.
    let isDraining = false;
    return (waiter) => {
      const { need, tenant } = waiter;
      const isFirst = tenant !== null && share.runsOf(tenant) === 0;
      if (isDraining && tenant !== null && (!isFirst || share.isLarge(need)))
        return "skip";
      const blocker = blockedBy(waiter);
      if (blocker === null) return "start";
      isDraining ||=
        isFirst && blocker === "the tenant's share of run slots and memory";
      return blocker === "run memory" ? "block" : "skip";
    };
  }

  function waitFor(waiter: Waiter, scope: RequestScope): Promise<() => void> {
    return new Promise((resolve, reject) => {
      const queuedAtMs = clock.monotonicMs();
      const stopWaiting = () => {
        stopWatching();
        waiters.delete(abandon);
        metrics.runQueued((clock.monotonicMs() - queuedAtMs) / 1000);
      };
      const abandon = (error: EngineError) => {
        stopWaiting();
        queue.delete(waiter);
        reject(error);
        // This waiter may have been blocking others while it waited for memory.
        startWaiters();
      };
      const stopWatching = onRequestEnd(scope, clock, (why) => {
        if (why === "cancelled") {
          abandon(
            new EngineError(
              "run-cancelled",
              "waiting for a run slot: cancelled",
            ),
          );
          return;
        }
        const blocker = blockedBy(waiter) ?? "a run slot";
        if (blocker === "run memory") metrics.memoryDenied("pool", 1);
        abandon(
          new EngineError(
            "slot-wait",
            `waiting for ${blocker}: deadline exceeded`,
          ),
        );
      });
      waiter.start = (release) => {
        stopWaiting();
        resolve(release);
      };
      waiters.add(abandon);
      queue.add(waiter, waiter.group);
      startWaiters();
    });
  }
}

function shuttingDown(): EngineError {
  return new EngineError(
    "run-cancelled",
    "waiting for a run slot: shutting down",
  );
}

type Blocker =
  | "a run slot"
  | "the step's own runs (limits.concurrency)"
  | "the tenant's share of run slots and memory"
  | "run memory";

interface Waiter {
  readonly request: SlotRequest;
  readonly tenant: Tenant;
  /** The waiter's round-robin group. */
  readonly group: string;
  readonly need: RunResources;
  start: (release: () => void) => void;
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
