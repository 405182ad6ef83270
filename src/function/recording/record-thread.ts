import { Worker } from "node:worker_threads";

import { errorText } from "../../common/errors.js";
import type { Clock } from "../../common/ports.js";
import type { RecordedOutcome, RequestHeader } from "./format.js";
import type { RecordStoreOptions } from "./record-store.js";

/** A request to write, with its metadata. */
export interface RecordJob {
  readonly header: RequestHeader;
  readonly outcome: RecordedOutcome;
  /** The encoded request, not yet redacted. */
  readonly bytes: Uint8Array<ArrayBuffer>;
}

/** The worker thread's reply to a job. */
export interface RecordReply {
  readonly result: RecordResult;
  /** The time that the thread spent on the job. */
  readonly busyMs: number;
  /** The requests that were deleted to make room. */
  readonly evicted: readonly RequestHeader[];
}

export type RecordResult =
  | { readonly kind: "written" }
  /** The request is too large, or searching it for secrets exceeds the work limit. */
  | { readonly kind: "refused"; readonly reason: string }
  /** The write failed or timed out. */
  | { readonly kind: "error"; readonly reason: string };

/** Writes requests in a worker thread, off the event loop. */
export interface RecordThread {
  /** Call this for one job at a time. Never rejects. */
  write(job: RecordJob): Promise<RecordReply>;
  close(): Promise<void>;
}

const maxJobMs = 60_000;
/** A typical 4 MB request needs half of this heap. */
const maxHeapMb = 128;

/** The thread starts with the first request, and restarts after a job crashes it or times out. */
export function createRecordThread(
  store: RecordStoreOptions,
  clock: Clock,
): RecordThread {
  let thread: Worker | undefined;
  let onError: (thrown: unknown) => void = () => undefined;
  /**
   * Awaited before each job, so that no second thread starts while a hung disk blocks the previous
   * one.
   */
  let termination: Promise<unknown> = Promise.resolve();

  function start(): Worker {
    const program = new URL("./record-worker.js", import.meta.url);
    const started = new Worker(program, {
      name: "recorder",
      workerData: store,
      resourceLimits: { maxOldGenerationSizeMb: maxHeapMb },
    });
    started.on("error", (thrown) => {
      onError(thrown);
    });
    started.unref();
    return started;
  }

  function terminate(): void {
    if (thread !== undefined) termination = thread.terminate();
    thread = undefined;
  }

  return {
    async write(job) {
      await termination;
      const current = (thread ??= start());
      const startedMs = clock.monotonicMs();
      return await new Promise((resolve) => {
        const abort = (result: RecordResult): void => {
          terminate();
          resolve({
            result,
            busyMs: clock.monotonicMs() - startedMs,
            evicted: [],
          });
        };
        const timer = setTimeout(() => {
          const reason = `the write timed out after ${maxJobMs / 1_000} s`;
          abort({ kind: "error", reason });
        }, maxJobMs).unref();
        onError = (thrown) => {
          clearTimeout(timer);
          abort({ kind: "refused", reason: errorText(thrown) });
        };
        current.once("message", (reply: RecordReply) => {
          clearTimeout(timer);
          resolve(reply);
        });
        current.postMessage(job, [job.bytes.buffer]);
      });
    },
    async close() {
      terminate();
      await termination;
    },
  };
}
