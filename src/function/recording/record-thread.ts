import { Worker } from "node:worker_threads";

import { errorText } from "../../common/errors.js";
import type { Clock } from "../../common/ports.js";
import type { RecordedOutcome, RequestHeader } from "./format.js";
import type { RecordStoreOptions } from "./record-store.js";

/** A request that is to be written, and what is said of it. */
export interface RecordJob {
  readonly header: RequestHeader;
  readonly outcome: RecordedOutcome;
  /** With all its secrets. */
  readonly bytes: Uint8Array<ArrayBuffer>;
}

/** What the thread says when it is done. */
export interface RecordReply {
  readonly result: RecordResult;
  /** How long it took. */
  readonly busyMs: number;
  /** The requests that were deleted to make room. */
  readonly evicted: readonly RequestHeader[];
}

/** What came of it. */
export type RecordResult =
  | { readonly kind: "written" }
  /** The request is too large, or its secrets take too long to find. */
  | { readonly kind: "refused"; readonly reason: string }
  /** The disk did not take it. */
  | { readonly kind: "error"; readonly reason: string };

/** Writes requests beside the event loop. */
export interface RecordThread {
  /** One at a time. Never rejects. */
  write(job: RecordJob): Promise<RecordReply>;
  close(): Promise<void>;
}

const maxJobMs = 60_000;
/** An ordinary request of 4 MB takes half of it. */
const maxHeapMb = 128;

/** The thread begins with the first request, and anew after one that was too much for it. */
export function createRecordThread(
  store: RecordStoreOptions,
  clock: Clock,
): RecordThread {
  let thread: Worker | undefined;
  let onError: (thrown: unknown) => void = () => undefined;
  /** While a dead disk holds up a thread, there is no other one. */
  let lastEnded: Promise<unknown> = Promise.resolve();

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

  function end(): void {
    if (thread !== undefined) lastEnded = thread.terminate();
    thread = undefined;
  }

  return {
    async write(job) {
      await lastEnded;
      const current = (thread ??= start());
      const startedMs = clock.monotonicMs();
      return await new Promise((resolve) => {
        const giveUp = (result: RecordResult): void => {
          end();
          resolve({
            result,
            busyMs: clock.monotonicMs() - startedMs,
            evicted: [],
          });
        };
        const timer = setTimeout(() => {
          const reason = `it takes longer than ${maxJobMs / 1_000} s`;
          giveUp({ kind: "error", reason });
        }, maxJobMs).unref();
        onError = (thrown) => {
          clearTimeout(timer);
          giveUp({ kind: "refused", reason: errorText(thrown) });
        };
        current.once("message", (reply: RecordReply) => {
          clearTimeout(timer);
          resolve(reply);
        });
        current.postMessage(job, [job.bytes.buffer]);
      });
    },
    async close() {
      end();
      await lastEnded;
    },
  };
}
