import type {
  Clock,
  Digest,
  Metrics,
  RequestScope,
  Tenant,
} from "../common/ports.js";
import { type Admittance, FairQueue } from "../util/fair-queue.js";
import { type RunResources, TenantShare } from "./tenant-share.js";
import { EngineError } from "./error.js";
import { whenOver } from "../common/request-scope.js";

/** What a run needs before it may start. */
export interface SlotRequest {
  /** The platform's runs take turns by module, beside the tenants. */
  readonly module: Digest;
  /** Whether it may mostly wait for servers, and so is exempt from `maxTenantRuns`. Default false. */
  readonly hasEgress?: boolean;
  /** Runs with equal keys share `stepConcurrency`. */
  readonly stepKey: string;
  /** `null` = no bound of its own. */
  readonly stepConcurrency: number | null;
  /** Reserved as a whole before the run; never waited for inside it. */
  readonly memoryBytes: number;
}

/** Options of {@link createSlots}; 0 = unbounded. */
export interface SlotOptions {
  readonly maxConcurrentRuns: number;
  readonly maxTotalRunMemoryBytes: number;
  /** The largest memory limit of a run, which tenants leave free for the platform. */
  readonly maxRunMemoryBytes: number;
  /** Concurrent runs of one tenant. Runs share the workers in time slices, so this bounds its CPU share. */
  readonly maxTenantRuns: number;
}

/** Decides which waiting run goes next. */
export interface Slots {
  /**
   * Resolves to a function that gives the slot back (idempotent).
   * @throws EngineError slot-wait, run-cancelled
   */
  acquire(request: SlotRequest, scope: RequestScope): Promise<() => void>;
  /** Runs that hold a slot. */
  readonly running: number;
  /** Ends every wait, and every later one, with run-cancelled. */
  close(): void;
}

/** What {@link createSlots} counts. */
type SlotMetrics = Pick<Metrics, "memoryDenied" | "runQueued" | "runsInFlight">;

/**
 * Makes the run slots: round-robin over the tenants and the platform's modules, and first come first served
 * within each. A run that waits for its own step's concurrency or its tenant's share lets others pass; one that
 * waits for memory does not, or a large run would starve behind small ones.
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
        // More than there is would never fit: alone, such a run gets all there is.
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
      for (const giveUp of [...waiters]) giveUp(shuttingDown());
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
        // Runs that were queued during this one start before the tenant's next.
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

  /** For one pass over the queue. */
  function createAdmitter(): (waiter: Waiter) => Admittance {
    // While a tenant's only run waits for room, the others shrink to one small run each.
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
        waiters.delete(giveUp);
        metrics.runQueued((clock.monotonicMs() - queuedAtMs) / 1000);
      };
      const giveUp = (error: EngineError) => {
        stopWaiting();
        queue.delete(waiter);
        reject(error);
        // It may have been the one that kept others from their memory.
        startWaiters();
      };
      const stopWatching = whenOver(scope, clock, (why) => {
        if (why === "cancelled") {
          giveUp(
            new EngineError(
              "run-cancelled",
              "waiting for a run slot: cancelled",
            ),
          );
          return;
        }
        const blocker = blockedBy(waiter) ?? "a run slot";
        if (blocker === "run memory") metrics.memoryDenied("pool", 1);
        giveUp(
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
      waiters.add(giveUp);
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
  /** Whose turn it takes. */
  readonly group: string;
  readonly need: RunResources;
  start: (release: () => void) => void;
}

/**
 * Makes a function whose promise resolves at the end of this turn of the event loop, for all who ask
 * within it at once.
 *
 * Runs that start together wake the sandbox's thread once. Started one by one while requests are
 * still being read, each wakes it again, which costs more than a tiny guest: at 64 requests at once
 * a third of all the work.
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
