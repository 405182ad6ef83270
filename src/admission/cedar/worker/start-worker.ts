import { setFlagsFromString } from "node:v8";
import { Worker, type WorkerOptions } from "node:worker_threads";

import type { PolicyJob, WorkerMessage } from "./messages.js";

/** What is used of a worker thread. */
export interface PolicyWorker {
  postMessage(job: PolicyJob): void;
  on(event: "message", listener: (message: WorkerMessage) => void): unknown;
  on(event: "error", listener: (error: unknown) => void): unknown;
  on(event: "exit", listener: (code: number) => void): unknown;
  unref(): void;
  terminate(): Promise<unknown>;
}

/** Starts the thread that Cedar lives in. */
export function startPolicyWorker(): PolicyWorker {
  return startPolicyThread(new URL("./policy-worker.js", import.meta.url));
}

/**
 * Starts a program that loads Cedar. The stack is large enough that Cedar's own inside WebAssembly
 * overflows first, and so at the same text everywhere.
 */
export function startPolicyThread(
  program: string | URL,
  options: WorkerOptions = {},
): PolicyWorker {
  for (const flag of wasmFlags(process.versions.v8)) setFlagsFromString(flag);
  return new Worker(program, {
    name: "policy",
    resourceLimits: { maxOldGenerationSizeMb: 256, stackSizeMb: 16 },
    ...options,
  });
}

/** Later ones may not know these flags, and would say so on stderr; none after 11 was seen to need the first. */
const lastV8ThatKnowsTheFlags = 14;

/**
 * What V8 is told before Cedar's thread starts; nothing where it may not know the words. It reads both
 * whenever it makes code, so they are in time before the thread's first job.
 */
export function wasmFlags(v8Version: string): readonly string[] {
  return Number.parseInt(v8Version) <= lastV8ThatKnowsTheFlags
    ? [keepCallsOut, oneCompilerThread]
    : [];
}

/**
 * Keeps V8 from building the call into WebAssembly into the code of its caller. When V8 11 (Node 20)
 * has to give such code up while Cedar runs, it cannot, and ends the whole process: a few thousand
 * different decisions get there.
 */
const keepCallsOut = "--no-turbo-inline-js-wasm-calls";

/**
 * While Cedar reads its first policy, four threads would make better code of what has just been made,
 * and keep two cores from the reading itself: it took twice as long.
 */
const oneCompilerThread = "--wasm-num-compilation-tasks=1";
