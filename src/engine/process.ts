import { getHeapStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

import { loadAddon } from "./native.js";

/** The later trim is for a process that is short of CPU. */
const TRIM_DELAYS_MS = [500, 5_000];
const TRIM_THRESHOLD_BYTES = 1024 * 1024;
/** Setting one threshold freezes both. At the initial 128 KiB, most requests would be new mappings. */
const MMAP_THRESHOLD_BYTES = 4 * 1024 * 1024;

let collectGarbage: (() => void) | undefined;

/**
 * Returns free memory to the operating system, in about 50 ms. An idle process collects no garbage,
 * and the C library keeps freed memory between live allocations.
 */
export function returnMemory(): void {
  collectGarbage ??= findCollector();
  collectGarbage();
  trimMemory();
  // Trim again after a delay: V8 frees collected buffers on a background thread, and frees the
  // addon's buffers in a later event-loop turn.
  for (const delayMs of TRIM_DELAYS_MS) setTimeout(trimMemory, delayMs).unref();
}

/** Collects garbage and shrinks the heap. On Linux, V8 does most of that in the background. */
export function shrinkHeap(): void {
  if (!loadAddon().startShrinkingHeap()) returnMemory();
}

/** The size of V8's heap and of the buffers that it owns. */
export function heapBytes(): number {
  const heap = getHeapStatistics();
  return heap.total_physical_size + heap.external_memory;
}

/** Returns the C library's free memory to the operating system, without a garbage collection. */
export function trimMemory(): void {
  loadAddon().trimMemory();
}

/**
 * Lets the heap grow to three times its live size between full collections. V8 counts request buffers as
 * heap growth, so by default a server runs a full collection after every dozen requests of 250 KB.
 */
export function tuneGarbageCollector(): void {
  setFlagsFromString("--heap-growing-percent=200");
}

/**
 * Limits the free memory at the end of each thread's arena, which a trim skips. By default, glibc
 * raises that limit to twice the largest block that was ever freed, up to 64 MiB.
 */
export function tuneAllocator(): void {
  loadAddon().tuneAllocator(TRIM_THRESHOLD_BYTES, MMAP_THRESHOLD_BYTES);
}

/** V8 exposes `gc` only to contexts that are created while the flag is set. */
function findCollector(): () => void {
  setFlagsFromString("--expose-gc");
  const collector = runInNewContext("gc") as () => void;
  setFlagsFromString("--no-expose-gc");
  return collector;
}

/**
 * Exits with `code` after the exit listeners have run. Node then joins its worker threads, one of
 * which may be blocked on a dead file system or DNS server, so the addon forces the exit after one
 * second.
 */
export function exitProcess(code: number): never {
  try {
    loadAddon().exitWithin(1_000, code);
  } catch {
    // Without the addon or its watchdog thread, the exit has no time limit.
  }
  process.exit(code);
}
