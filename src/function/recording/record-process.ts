/**
 * Runs the recorder's work in a child process. A worker thread would be no boundary: one large
 * allocation past its heap limit aborts the whole process.
 */
import { type ChildProcess, fork } from "node:child_process";

import { errorText } from "../../common/errors.js";
import type { Clock } from "../../common/ports.js";
import type { RecordedOutcome, RequestHeader } from "./format.js";
import type { RecordStoreOptions } from "./record-store.js";

/** A request to write, with its metadata. */
export interface RecordJob {
  readonly header: RequestHeader;
  readonly outcome: RecordedOutcome;
  /** The encoded request, not yet redacted. */
  readonly bytes: Uint8Array;
}

/** The child's reply to a job. */
export interface RecordReply {
  readonly result: RecordResult;
  /** The time that the child spent on the job. */
  readonly busyMs: number;
  /** The requests that were deleted to make room. */
  readonly evicted: readonly RequestHeader[];
}

export type RecordResult =
  | { readonly kind: "written" }
  /** The request exceeds a limit on size, memory or the search for secrets. */
  | { readonly kind: "refused"; readonly reason: string }
  /** The child could not start, or the write failed or timed out. */
  | { readonly kind: "error"; readonly reason: string };

/** Writes requests in a child process, one at a time. */
export interface RecordProcess {
  /** Call this for one job at a time. Never rejects. */
  write(job: RecordJob): Promise<RecordReply>;
  close(): Promise<void>;
}

/** These make V8 collect garbage well below the limit of `memory-guard.ts`. */
const HEAP_FLAGS = ["--max-old-space-size=96", "--max-semi-space-size=4"];
const maxJobMs = 60_000;

/** The child starts with the first request, and restarts after it crashes or exceeds a limit. */
export function createRecordProcess(
  store: RecordStoreOptions,
  clock: Clock,
): RecordProcess {
  let child: ChildProcess | undefined;
  /** Ends the current job. */
  let fail: (result: RecordResult) => void = () => undefined;
  /**
   * Awaited before each job, so that no second child starts while a hung disk blocks the previous
   * one.
   */
  let termination: Promise<unknown> = Promise.resolve();

  function start(): ChildProcess {
    const program = new URL("./record-worker.js", import.meta.url);
    const started = fork(program, [JSON.stringify(store)], {
      env: {},
      execArgv: HEAP_FLAGS,
      serialization: "advanced",
      stdio: "ignore",
    });
    const onEnd = (result: RecordResult): void => {
      if (child !== started) return;
      child = undefined;
      fail(result);
    };
    started.on("error", (thrown) => {
      onEnd({ kind: "error", reason: errorText(thrown) });
    });
    started.on("exit", (code, signal) => {
      // Both memory limits end the child with a signal. An exit code is not the request's fault.
      if (signal === null) {
        const reason = `the recorder exited with code ${String(code)}`;
        onEnd({ kind: "error", reason });
        return;
      }
      const reason = `the recorder ran out of memory or was killed: ${signal}`;
      onEnd({ kind: "refused", reason });
    });
    started.unref();
    started.channel?.unref();
    return started;
  }

  function terminate(): void {
    const ended = child;
    child = undefined;
    if (ended?.kill("SIGKILL") !== true) return;
    ended.ref();
    termination = new Promise((resolve) => ended.once("exit", resolve));
  }

  async function run(job: RecordJob): Promise<RecordReply> {
    await termination;
    const current = (child ??= start());
    const startedMs = clock.monotonicMs();
    const timer = setTimeout(() => {
      terminate();
      const reason = `the write timed out after ${maxJobMs / 1_000} s`;
      fail({ kind: "error", reason });
    }, maxJobMs).unref();
    return await new Promise<RecordReply>((resolve) => {
      fail = (result) =>
        resolve({
          result,
          busyMs: clock.monotonicMs() - startedMs,
          evicted: [],
        });
      current.once("message", resolve);
      // If sending fails, the child has ended, and its listeners report that.
      if (current.connected) current.send(job, () => undefined);
    }).finally(() => clearTimeout(timer));
  }

  return {
    async write(job) {
      const isReused = child !== undefined;
      const reply = await run(job);
      const hasEnded = child === undefined && reply.result.kind === "refused";
      if (!isReused || !hasEnded) return reply;
      // Memory that earlier requests left in the child must not cause a refusal.
      const retried = await run(job);
      return { ...retried, busyMs: reply.busyMs + retried.busyMs };
    },
    async close() {
      terminate();
      await termination;
    },
  };
}
