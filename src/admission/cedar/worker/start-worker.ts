import { setFlagsFromString } from "node:v8";
import { Worker, type WorkerOptions } from "node:worker_threads";

import type { PolicyJob, WorkerMessage } from "./messages.js";

/** The subset of Node's `Worker` in use. */
export interface PolicyWorker {
  postMessage(job: PolicyJob): void;
  on(event: "message", listener: (message: WorkerMessage) => void): unknown;
  on(event: "error", listener: (error: unknown) => void): unknown;
  on(event: "exit", listener: (code: number) => void): unknown;
  unref(): void;
  terminate(): Promise<unknown>;
}

/** Starts the Cedar worker thread. */
export function startPolicyWorker(): PolicyWorker {
  return startPolicyThread(new URL("./policy-worker.js", import.meta.url));
}

/**
 * Starts a worker thread that loads Cedar. The thread's stack is large enough that Cedar's
 * WebAssembly stack overflows first, so the same policies overflow on every platform.
 */
export function startPolicyThread(
  program: string | URL,
  options: WorkerOptions = {},
): PolicyWorker {
  for (const flag of wasmFlags(process.versions.v8, process.execArgv))
    setFlagsFromString(flag);
  return new Worker(program, {
    name: "policy",
    resourceLimits: { maxOldGenerationSizeMb: 256, stackSizeMb: 16 },
    ...options,
  });
}

/**
 * The last V8 version known to recognize the flags below. Later versions might warn on stderr. Only
 * V8 11 is known to need `noInlinedWasmCalls`.
 */
const lastV8WithFlags = 14;

/**
 * Returns the V8 flags to set before the Cedar thread starts; none if this V8 version may not
 * recognize them. V8 reads them when it compiles or instantiates Cedar, so they take effect before the
 * first job. A flag on Node's command line takes precedence.
 */
export function wasmFlags(
  v8Version: string,
  nodeFlags: readonly string[],
): readonly string[] {
  if (Number.parseInt(v8Version) > lastV8WithFlags) return [];
  const given = nodeFlags.map(flagName);
  return [noInlinedWasmCalls, oneCompilerThread, lateOptimization].filter(
    (flag) => !given.includes(flagName(flag)),
  );
}

function flagName(flag: string): string {
  return flag.replace(/=.*/u, "");
}

/**
 * Stops V8 from inlining JS-to-WebAssembly calls. V8 11 (Node 20) crashes the process when it must
 * deoptimize such code while Cedar runs, which happens after a few thousand distinct decisions.
 */
const noInlinedWasmCalls = "--no-turbo-inline-js-wasm-calls";

/**
 * Limits WebAssembly compilation to one thread. By default, four background threads optimize
 * Cedar's code while it parses the first policy, which doubled the parse time on two cores.
 */
const oneCompilerThread = "--wasm-num-compilation-tasks=1";

/**
 * Gives Node 20 the tiering budget of Node 24. With its own, one small policy makes V8 optimize
 * Cedar's whole parser, which takes more CPU than the rest of the server's start. A higher budget
 * slows the decisions of a busy server.
 */
const lateOptimization = "--wasm-tiering-budget=13000000";
