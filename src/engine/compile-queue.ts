import type { Clock } from "../common/ports.js";
import { WorkQueue } from "../util/work-queue.js";

/** A job of the compiler, as its queue sees it. */
export interface QueuedJob {
  /** Quick and optimizing compiles each have `maxConcurrent` slots. */
  readonly isQuick: boolean;
  /** What the child process may use at most. */
  readonly memoryBytes: number;
  /** It is only for a snapshot, and starts when nothing else waits. */
  readonly isBackground: boolean;
  /** Kills the job; set while nothing but a snapshot would be lost. */
  preempt: (() => void) | null;
}

/**
 * A queue of compiler jobs that takes turns by tenant, and starts a job only when its memory is free. A job
 * that would wait for a snapshot preempts it.
 */
export function createCompileQueue(
  maxConcurrent: number,
  maxMemoryBytes: number,
  clock: Clock,
): WorkQueue<QueuedJob> {
  const queue: WorkQueue<QueuedJob> = new WorkQueue(({ work }, started) => {
    const running = started.map((one) => one.work);
    const rivals = running.filter(({ isQuick }) => isQuick === work.isQuick);
    const hasSlot = rivals.length < maxConcurrent;
    const usedBytes = running.reduce(
      (sum, { memoryBytes }) => sum + memoryBytes,
      0,
    );
    const hasMemory = usedBytes + work.memoryBytes <= maxMemoryBytes;
    if (work.isBackground) {
      const isIdle = queue.waiting().every(({ isBackground }) => isBackground);
      return hasSlot && hasMemory && isIdle ? "start" : "skip";
    }
    if (hasSlot && hasMemory) return "start";
    (hasSlot ? running : rivals)
      .find(({ preempt }) => preempt !== null)
      ?.preempt?.();
    return hasSlot ? "block" : "skip";
  }, clock);
  return queue;
}
