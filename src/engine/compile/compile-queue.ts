import type { Clock } from "../../common/ports.js";
import { WorkQueue } from "../../util/work-queue.js";

export interface QueuedJob {
  /** Baseline and optimizing compiles each have `maxConcurrent` slots. */
  readonly isBaseline: boolean;
  /** The child process's memory limit. */
  readonly memoryBytes: number;
  /**
   * Whether the module has code already: the job takes a snapshot, or replaces baseline code. Such a
   * job starts only when no other job is waiting, and no baseline compile is running.
   */
  readonly isBackground: boolean;
  /** Kills the job. Set only while nothing but background work would be lost. */
  preempt: (() => void) | null;
}

export interface CompileQueue {
  readonly jobs: WorkQueue<QueuedJob>;
  /** The memory of its running jobs together. May be infinite. */
  readonly maxBytes: number;
}

/**
 * A queue of compiler jobs that is round-robin by tenant and starts a job only when enough memory
 * is free. A job that would wait for running background work preempts it.
 */
export function createCompileQueue(
  maxConcurrent: number,
  maxMemoryBytes: number,
  clock: Clock,
): CompileQueue {
  const queue: WorkQueue<QueuedJob> = new WorkQueue(({ work }, started) => {
    const running = started.map((one) => one.work);
    const sameTier = running.filter(
      ({ isBaseline }) => isBaseline === work.isBaseline,
    );
    const hasSlot = sameTier.length < maxConcurrent;
    const usedBytes = running.reduce(
      (sum, { memoryBytes }) => sum + memoryBytes,
      0,
    );
    const hasMemory = usedBytes + work.memoryBytes <= maxMemoryBytes;
    if (work.isBackground) {
      const isIdle =
        !running.some(({ isBaseline }) => isBaseline) &&
        queue.waiting().every(({ isBackground }) => isBackground);
      return hasSlot && hasMemory && isIdle ? "start" : "skip";
    }
    if (hasSlot && hasMemory) return "start";
    (hasSlot ? running : sameTier)
      .find(({ preempt }) => preempt !== null)
      ?.preempt?.();
    return hasSlot ? "block" : "skip";
  }, clock);
  return { jobs: queue, maxBytes: maxMemoryBytes };
}
