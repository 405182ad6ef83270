import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

import { loadAddon } from "./native.js";

const TRIM_DELAY_MS = 500;

let collectGarbage: (() => void) | undefined;

/**
 * Gives the system back what memory is free. A process that has nothing to do collects no garbage, and
 * the C library keeps what was freed between two pieces that are in use. Takes some 50 ms.
 */
export function returnMemory(): void {
  collectGarbage ??= findCollector();
  collectGarbage();
  loadAddon().trimMemory();
  // V8 frees collected buffers on another thread, and the addon's in a later turn of the event loop.
  setTimeout(() => loadAddon().trimMemory(), TRIM_DELAY_MS).unref();
}

/**
 * Lets the heap grow to three times its live size between full collections. V8 counts request buffers as
 * heap growth, so by default a server runs a full collection after every dozen requests of 250 KB.
 */
export function tuneGarbageCollector(): void {
  setFlagsFromString("--heap-growing-percent=200");
}

/** V8 shows it to contexts that are made while the flag is set. */
function findCollector(): () => void {
  setFlagsFromString("--expose-gc");
  const collector = runInNewContext("gc") as () => void;
  setFlagsFromString("--no-expose-gc");
  return collector;
}

/**
 * Ends the process with `code`, once all who listen for its exit were called. Node waits for its own
 * threads then, also for one that a dead file system or name server keeps: for a second at most.
 */
export function exitProcess(code: number): never {
  try {
    loadAddon().exitWithin(1_000, code);
  } catch {
    // Without the addon, or a thread, it takes as long as it takes.
  }
  process.exit(code);
}
