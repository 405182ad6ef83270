import { PLATFORM_DEMAND } from "../../common/demand.js";
import { CACHE_FULL } from "../../common/errors.js";
import type {
  CacheQuota,
  Demand,
  Digest,
  Metrics,
  ReleaseSpace,
} from "../../common/ports.js";
import { startTimer } from "../../common/request-scope.js";
import type { CompileQueue, QueuedJob } from "./compile-queue.js";
import type {
  CompileFailure,
  CompilerOutcome,
  CompilerRun,
  SnapshotOutcome,
} from "./compiler-process.js";
import type { Allowance } from "./large-functions.js";

/** A job's queue, and the resources that it needs to start. */
interface JobRequirements extends Partial<Omit<QueuedJob, "preempt">> {
  readonly lane: CompileQueue;
  readonly demand?: Demand | undefined;
  /** The cache space that the job reserves. */
  readonly disk?: {
    readonly digest: Digest;
    readonly bytes: number;
    /** Returns the actual size once the job has ended, if `bytes` is an estimate. */
    readonly writtenBytes?: () => number;
  };
  /** Whether another job may kill this job once its only remaining work is the snapshot. */
  readonly isPreemptible?: boolean;
  /** See `CompileExtras`. */
  readonly yields?: (() => boolean) | undefined;
  /** Removes the job from its queue, or kills it. */
  readonly signal?: AbortSignal | undefined;
}

/** Limits of a job's process. */
export interface JobControl {
  /** Kills the process. */
  readonly signal: AbortSignal;
  /** Unset if its queue's memory is unlimited. */
  readonly memoryBytes: number | undefined;
  readonly allowance?: Allowance;
}

type Work = (control: JobControl) => CompilerRun | Promise<CompilerRun>;
type OnEnd = (
  outcome: CompilerOutcome,
  snapshot: SnapshotOutcome | "preempted",
) => void;

/** Most snapshots finish within this time, and a preempted one must start over. */
const SNAPSHOT_GRACE_MS = 5_000;

const NOT_STARTED = {
  full: "too many modules are waiting to be compiled",
  dropped: "no request has needed it for two minutes",
} as const;

/** The outcome of a job that yielded, and was killed before it had a result. */
export const PREEMPTED = unavailable("another compile took precedence");

/** The lifecycle of compiler jobs: queueing, cache space reservation, preemption and shutdown. */
export interface CompileJobs {
  /**
   * Resolves as soon as the job has an outcome. The queue slot is released and `onEnd` is called
   * when the child process exits.
   */
  run(
    requirements: JobRequirements,
    work: Work,
    onEnd?: OnEnd,
  ): Promise<CompilerOutcome>;
  /** Resolves when all jobs submitted so far have ended. */
  idle(): Promise<void>;
  /** Kills running jobs and refuses queued and future jobs. */
  close(): void;
  readonly isClosed: boolean;
}

export function createCompileJobs(
  quota: CacheQuota | null,
  metrics: Pick<Metrics, "tenantThrottled">,
): CompileJobs {
  const jobs = new Set<Promise<void>>();
  const closing = new AbortController();
  const isClosed = () => closing.signal.aborted;

  async function runQueued(
    {
      lane,
      demand = PLATFORM_DEMAND,
      disk,
      isPreemptible = false,
      signal,
      yields = () => false,
      ...needs
    }: JobRequirements,
    work: Work,
    onOutcome: (outcome: CompilerOutcome) => void,
    onEnd: OnEnd | undefined,
  ): Promise<void> {
    const killed = new AbortController();
    const kill = () => killed.abort();
    const wasPreempted = () =>
      killed.signal.aborted && !isClosed() && !signal?.aborted;
    signal?.addEventListener("abort", kill);
    const { isBackground = false, isBaseline = false } = needs;
    const memoryBytes = Math.min(needs.memoryBytes ?? 0, lane.maxBytes);
    const job: QueuedJob = {
      get isBackground() {
        return isBackground || yields();
      },
      isBaseline,
      memoryBytes,
      preempt: isBackground ? kill : null,
    };
    const turn = await lane.jobs.enter(job, demand, signal);
    if (turn.kind !== "started") {
      if (turn.kind === "full") metrics.tenantThrottled("queue-full");
      onOutcome(unavailable(NOT_STARTED[turn.kind]));
      return;
    }
    let release: ReleaseSpace | null | undefined;
    try {
      if (quota && disk)
        release = await quota.reserve(disk.bytes, disk.digest, demand.tenant);
      if (release === null || isClosed()) {
        onOutcome(
          unavailable(isClosed() ? "the runtime is shutting down" : CACHE_FULL),
        );
        return;
      }
      closing.signal.addEventListener("abort", kill);
      const isYielding = yields();
      if (isYielding)
        job.preempt = () => {
          if (yields()) kill();
        };
      const isLimited = memoryBytes > 0 && lane.maxBytes < Infinity;
      const run = await work({
        signal: killed.signal,
        memoryBytes: isLimited ? memoryBytes : undefined,
      });
      const outcome = await run.outcome;
      if (isYielding && outcome.kind !== "done" && wasPreempted()) {
        onOutcome(PREEMPTED);
        await run.snapshot;
        return;
      }
      // Its snapshot gets the same grace period as any other.
      if (isYielding) job.preempt = null;
      onOutcome(outcome);
      const graceMs = isPreemptible ? SNAPSHOT_GRACE_MS : Infinity;
      const stopTimer = startTimer(graceMs, () => {
        job.preempt = kill;
        lane.jobs.advance();
      });
      const snapshot = await run.snapshot.finally(stopTimer);
      if (isClosed() || signal?.aborted) return;
      if (killed.signal.aborted && snapshot.kind !== "taken")
        onEnd?.(outcome, "preempted");
      else if (outcome.kind === "done") onEnd?.(outcome, snapshot);
    } finally {
      closing.signal.removeEventListener("abort", kill);
      release?.(disk?.writtenBytes?.());
      turn.end();
    }
  }

  return {
    run: (requirements, work, onEnd) =>
      new Promise((resolve, reject) => {
        const job = runQueued(requirements, work, resolve, onEnd)
          .catch(reject)
          .finally(() => jobs.delete(job));
        jobs.add(job);
      }),
    async idle() {
      await Promise.all(jobs);
    },
    close: () => closing.abort(),
    get isClosed() {
      return isClosed();
    },
  };
}

function unavailable(text: string): CompileFailure {
  return { kind: "unavailable", text };
}
