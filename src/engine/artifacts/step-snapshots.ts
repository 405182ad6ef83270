/**
 * Snapshots of Go modules that were initialized with a step's `env`.
 *
 * Each is taken from the module's loaded artifact, in seconds and without a compile. They are
 * therefore not cached across processes: a snapshot's file is deleted as soon as it is mapped.
 */
import { statSync } from "node:fs";

import { lastingDemand } from "../../common/demand.js";
import type {
  Demand,
  Digest,
  EnvVariable,
  LogFields,
  Tenant,
} from "../../common/ports.js";
import { largestUser } from "../../util/fair-share.js";
import { SNAPSHOT_SUFFIX } from "../compile/compiler-process.js";
import type { SnapshotFailure } from "../compile/snapshot-job.js";
import type { NativeModule } from "../native.js";
import { Backoff } from "../retry.js";
import {
  createSnapshotQueue,
  reportFailure,
  type SnapshotsParts,
  storageFailure,
} from "./snapshot-attempt.js";

const IDLE_MS = 600_000;
const SWEEP_INTERVAL_MS = 60_000;

/** A run that could start from a snapshot with its step's variables. */
export interface StepRun {
  readonly digest: Digest;
  /** Sorted by name. Never a value from a credential. */
  readonly stepEnv: readonly EnvVariable[];
  readonly demand: Demand;
  readonly logFields: LogFields;
}

export interface StepSnapshots {
  /**
   * Returns the snapshot for a run, which must start in this event-loop turn. If there is none, it
   * returns null and takes one in the background.
   */
  find(run: StepRun): NativeModule | null;
  /** Resolves when no snapshot is being taken. */
  settled(): Promise<void>;
  /** Frees all snapshots. */
  clear(): void;
  close(): void;
}

/** One module with one set of variables. */
interface Entry {
  /** The tenant that is charged for the snapshot. */
  tenant: Tenant;
  snapshot: NativeModule | null;
  /** 0 until it was first taken. It outlives an eviction, so that it is retaken only if it fits. */
  sizeBytes: number;
  isBeingTaken: boolean;
  backoff: Backoff;
  usedAtMs: number;
}

/**
 * Snapshots are freed after ten minutes without a run. At `maxBytes` (0 = unlimited), a new one
 * evicts only those of a tenant that has more. Plain LRU eviction would retake them endlessly,
 * because XRs reconcile in turn.
 */
export function createStepSnapshots(
  maxBytes: number,
  parts: SnapshotsParts,
): StepSnapshots {
  const { native, store, artifacts, compiler, clock, logger, metrics } = parts;
  const entries = new Map<string, Entry>();
  const queue = createSnapshotQueue(clock);
  const pending = new Set<Promise<void>>();
  const sweeper = setInterval(() => {
    const idleSinceMs = clock.monotonicMs() - IDLE_MS;
    removeWhere(({ usedAtMs }) => usedAtMs <= idleSinceMs);
  }, SWEEP_INTERVAL_MS).unref();

  return {
    find(run) {
      const key = JSON.stringify([run.digest, run.stepEnv]);
      const { tenant } = run.demand;
      const entry = entries.get(key) ?? newEntry(tenant, new Backoff(clock));
      entries.set(key, entry);
      entry.usedAtMs = clock.monotonicMs();
      if (
        entry.snapshot !== null ||
        entry.isBeingTaken ||
        entry.backoff.remainingMs(tenant) > 0
      )
        return entry.snapshot;
      entry.tenant = tenant;
      if (entriesToEvictFor(entry) === null) return null;
      entry.isBeingTaken = true;
      const work = takeInTurn(entry, run, () => entries.get(key) === entry);
      pending.add(work);
      void work.then(() => {
        entry.isBeingTaken = false;
        pending.delete(work);
      });
      return null;
    },
    async settled() {
      while (pending.size > 0) await Promise.all(pending);
    },
    clear: () => removeWhere(() => true),
    close() {
      clearInterval(sweeper);
      removeWhere(() => true);
    },
  };

  /** Never rejects. */
  async function takeInTurn(
    entry: Entry,
    run: StepRun,
    isWanted: () => boolean,
  ): Promise<void> {
    const turn = await queue.enter(null, lastingDemand(run.demand));
    if (turn.kind !== "started") {
      entry.backoff.postpone();
      return;
    }
    const startedMs = clock.monotonicMs();
    const taken = isWanted() ? await take(run, isWanted) : null;
    if (taken?.kind === "loaded" && !isWanted()) taken.snapshot.dispose();
    else if (taken !== null && isWanted())
      keep(entry, taken, {
        ...run.logFields,
        digest: run.digest,
        env: run.stepEnv.map(({ name }) => name),
        elapsedMs: Math.round(clock.monotonicMs() - startedMs),
      });
    turn.end();
  }

  async function take(
    { digest, stepEnv, demand }: StepRun,
    mayStart: () => boolean,
  ): Promise<Taken> {
    // The lease keeps the artifact's file descriptor open.
    const lease = store.lease(digest);
    const paths = {
      snapshotPath: artifacts.temporaryPath(),
      sparePath: artifacts.sparePath(),
    };
    try {
      const artifact = lease?.module.snapshotSource ?? null;
      if (artifact === null)
        return { kind: "postponed", reason: "the module is not loaded" };
      const request = {
        digest,
        artifact,
        stepEnv,
        demand,
        borrowMemory: parts.borrowMemory,
        mayStart,
        ...paths,
      };
      const result = await compiler.snapshot(request);
      if (result.kind === "closed")
        return { kind: "postponed", reason: "the runtime is shutting down" };
      if (result.kind === "preempted")
        return { kind: "postponed", reason: "a compile is waiting" };
      if (result.kind !== "taken") return result;
      const filePath = result.path;
      const ref = {
        filePath,
        digest: `${digest}.env${SNAPSHOT_SUFFIX}` as const,
      };
      await native.seal(filePath, artifact.kind, ref);
      const { size: sizeBytes } = statSync(filePath);
      const snapshot = await native.load(ref);
      return { ...result, kind: "loaded", snapshot, sizeBytes };
    } catch (thrown) {
      return storageFailure(thrown);
    } finally {
      lease?.release();
      for (const path of Object.values(paths))
        await artifacts.discard(path).catch(() => undefined);
    }
  }

  /** Stores a snapshot if it fits, and reports the outcome. */
  function keep(entry: Entry, taken: Taken, fields: LogFields): void {
    if (taken.kind === "postponed") {
      logger.info({ ...fields, reason: taken.reason }, "snapshot postponed");
      entry.backoff.postpone();
      return;
    }
    if (taken.kind === "none") {
      entry.backoff.recordFailure(taken.cause);
      reportFailure(
        parts,
        { ...fields, reason: taken.reason },
        entry.backoff.remainingMs(entry.tenant),
      );
      return;
    }
    const { sizeBytes, snapshot, warmUpSkipped } = taken;
    entry.sizeBytes = sizeBytes;
    entry.backoff = new Backoff(clock);
    const evicted = entriesToEvictFor(entry);
    if (evicted === null) {
      snapshot.dispose();
      const reason = `its ${String(sizeBytes)} bytes do not fit into --max-env-snapshot-size`;
      reportFailure(parts, { ...fields, reason }, Infinity);
      return;
    }
    evicted.forEach(evict);
    entry.snapshot = snapshot;
    logger.info({ ...fields, sizeBytes, warmUpSkipped }, "snapshot taken");
    metrics.snapshotEnded("taken");
  }

  /** Returns null if making room for `adding` would take more than its tenant's fair share. */
  function entriesToEvictFor(adding: Entry): Entry[] | null {
    const kept = [...entries.values()]
      .filter(({ snapshot }) => snapshot !== null)
      .sort((a, b) => a.usedAtMs - b.usedAtMs);
    const evicted: Entry[] = [];
    for (;;) {
      // Listed first, so that its tenant loses a tie.
      const usage = usageByTenant([adding, ...kept]);
      const totalBytes = [...usage.values()].reduce((a, b) => a + b);
      if (maxBytes === 0 || totalBytes <= maxBytes) return evicted;
      const largest = largestUser(usage);
      if (largest === adding.tenant) return null;
      const oldest = kept.findIndex(({ tenant }) => tenant === largest);
      evicted.push(...kept.splice(oldest, 1));
    }
  }

  function removeWhere(isUnwanted: (entry: Entry) => boolean): void {
    for (const [key, entry] of entries) {
      if (!isUnwanted(entry)) continue;
      entries.delete(key);
      evict(entry);
    }
  }
}

type Taken =
  | SnapshotFailure
  | { readonly kind: "postponed"; readonly reason: string }
  | {
      readonly kind: "loaded";
      readonly snapshot: NativeModule;
      readonly sizeBytes: number;
      readonly warmUpSkipped?: string | undefined;
    };

function newEntry(tenant: Tenant, backoff: Backoff): Entry {
  return {
    tenant,
    snapshot: null,
    sizeBytes: 0,
    isBeingTaken: false,
    backoff,
    usedAtMs: 0,
  };
}

/** A run that has started keeps its own reference. */
function evict(entry: Entry): void {
  entry.snapshot?.dispose();
  entry.snapshot = null;
}

function usageByTenant(entries: readonly Entry[]): Map<Tenant, number> {
  const usage = new Map<Tenant, number>();
  for (const { tenant, sizeBytes } of entries)
    usage.set(tenant, (usage.get(tenant) ?? 0) + sizeBytes);
  return usage;
}
