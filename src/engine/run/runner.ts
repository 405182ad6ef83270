/** Takes a run from its request to its response: memory limit, snapshot, slot and sandbox. */
import { LRUCache } from "lru-cache";

import { demandOf } from "../../common/demand.js";
import { type Group, isTenant, standaloneGroup } from "../../common/group.js";
import type { Logger, RequestScope } from "../../common/ports.js";
import type { StepSnapshots } from "../artifacts/step-snapshots.js";
import { EngineError } from "../error.js";
import type { EngineLease } from "../lease.js";
import type { EngineOptions } from "../options.js";
import { entryLimit } from "../../util/lru.js";
import { admitCheck } from "./response-check.js";
import {
  type BoundedRunRequest,
  run,
  type RunParts,
  type RunRequest,
} from "./run.js";
import {
  createTurnEnd,
  type MemoryEstimate,
  type SlotRequest,
  type Slots,
} from "./slots.js";

/**
 * A tenant gets fewer runs than its share, because each also holds one of the 100 workers that
 * Crossplane has for an XR kind. Runs with an egress grant mostly wait, so it needs more of them.
 */
const TENANT_RUNS = 4;
const TENANT_EGRESS_RUNS = 12;
const MAX_ESTIMATES = 10_000;

export interface RunnerParts extends RunParts {
  readonly slots: Slots;
  readonly stepSnapshots: StepSnapshots | null;
  /** The host memory that a run with an egress grant may use beyond its limit. */
  readonly egressAllowanceBytes: number;
  readonly isClosed: () => boolean;
  readonly logger: Logger;
}

/** The engine's methods of the same names, for its own leases. */
export interface Runner {
  run(
    lease: EngineLease,
    request: RunRequest,
    scope: RequestScope,
  ): Promise<Uint8Array>;
  admitCheck(
    lease: EngineLease,
    request: RunRequest,
    response: Uint8Array,
    scope: RequestScope,
  ): Promise<void>;
}

export function createRunner(
  options: EngineOptions,
  parts: RunnerParts,
): Runner {
  const { clock, logger, slots, stepSnapshots } = parts;
  const turnEnd = createTurnEnd();
  /** By group and module digest. */
  const estimates = new LRUCache<string, MemoryEstimate>({
    ...entryLimit(MAX_ESTIMATES),
    memoMethod: () => ({ bytes: 0 }),
  });

  return {
    async run(lease, request, scope) {
      const findStepSnapshot = stepSnapshotFinder(lease, request, scope);
      // Replays are compared with each other, so they must all start from the same state.
      if (request.replay !== undefined && findStepSnapshot?.() === null)
        await stepSnapshots?.settled();
      const bounded: BoundedRunRequest = {
        ...capMemory(options, request),
        maySnapshot: lease.maySnapshot,
        findStepSnapshot,
      };
      return await runInSlot(lease, bounded, scope);
    },

    admitCheck(
      lease,
      { group = moduleGroup(lease), responseCheck },
      response,
      scope,
    ) {
      const limits = { group, maxBytes: maxRunBytes(options) };
      return admitCheck(slots, limits, response, responseCheck, scope);
    },
  };

  async function runInSlot(
    lease: EngineLease,
    request: BoundedRunRequest,
    scope: RequestScope,
  ): Promise<Uint8Array> {
    const { description, digest, module } = lease;
    const queuedAtMs = clock.monotonicMs();
    const slot = await slots.acquire(slotRequest(lease, request), scope);
    try {
      await request.beforeRun?.();
      await turnEnd();
      if (parts.isClosed())
        throw new EngineError(
          "run-cancelled",
          `module ${description}: the runtime is shutting down`,
        );
    } catch (thrown) {
      slot.release();
      throw thrown;
    }
    const startedAtMs = clock.monotonicMs();
    try {
      return await run(parts, module, description, request, scope, slot);
    } finally {
      // The request's logger is reserved for guest output. The fields are computed lazily, because
      // debug logging is rare and they cost 10% of a small request's time.
      logger
        .child(() => scope.logFields)
        .debug(
          {
            digest,
            module: description,
            waitMs: Math.round(startedAtMs - queuedAtMs),
            runMs: Math.round(clock.monotonicMs() - startedAtMs),
          },
          "run ended",
        );
    }
  }

  function slotRequest(lease: EngineLease, request: RunRequest): SlotRequest {
    const { egress, group = moduleGroup(lease), limits, stepKey } = request;
    const tenantRuns = Math.max(
      egress === null ? TENANT_RUNS : TENANT_EGRESS_RUNS,
      options.engineWorkers,
    );
    return {
      group,
      maxGroupRuns: isTenant(group) ? tenantRuns : Infinity,
      stepKey,
      stepConcurrency: limits.concurrency,
      estimate: estimates.memo(`${lease.digest} ${group.key}`),
      maxBytes:
        limits.memoryBytes + (egress === null ? 0 : parts.egressAllowanceBytes),
    };
  }

  /** Returns `undefined` if the run has no use for a snapshot with its step's variables. */
  function stepSnapshotFinder(
    { digest, maySnapshot, module }: EngineLease,
    { stepEnv = [] }: RunRequest,
    scope: RequestScope,
  ): BoundedRunRequest["findStepSnapshot"] {
    if (stepSnapshots === null || stepEnv.length === 0) return undefined;
    if (!maySnapshot || module.snapshotSource === null) return undefined;
    const { logFields } = scope;
    const stepRun = { digest, stepEnv, logFields, demand: demandOf(scope) };
    return () => stepSnapshots.find(stepRun);
  }
}

/** The most run memory that one run may take. */
export function maxRunBytes({
  maxRunMemoryBytes,
  maxTotalRunMemoryBytes,
}: EngineOptions): number {
  return maxRunMemoryBytes ?? (maxTotalRunMemoryBytes || Infinity);
}

/** Caps a run's memory limit at {@link maxRunBytes}. */
function capMemory(
  options: EngineOptions,
  request: RunRequest,
): Omit<BoundedRunRequest, "maySnapshot"> {
  const { limits } = request;
  const memoryBytes = maxRunBytes(options);
  if (limits.memoryBytes <= memoryBytes)
    return {
      memoryBoundBy: request.limitSources?.memory ?? "limits.memory",
      ...request,
    };
  return {
    ...request,
    limits: { ...limits, memoryBytes },
    memoryBoundBy:
      options.maxRunMemoryBytes === undefined
        ? "--max-total-run-memory"
        : "the limit under --memory-budget",
  };
}

function moduleGroup({ description, digest }: EngineLease): Group {
  return standaloneGroup(digest, `module ${description}`);
}
