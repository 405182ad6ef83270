import type { NativeEngine } from "../native.js";
import type * as Process from "../process.js";

const MEBIBYTE = 1024 * 1024;
/** Smaller buffers are short-lived, and the next call reuses their memory. */
const MAX_IGNORED_BUFFER_BYTES = 128 * 1024;
/** The next run reuses less host memory than this. `report.rs` omits the report below this size. */
const MIN_RUN_BYTES = 4 * MEBIBYTE;
/** Less freed memory than this is not worth a full garbage collection, which delays every call in progress. */
const MIN_TOTAL_BYTES = 32 * MEBIBYTE;
const CHECK_INTERVAL_MS = 1_000;
/** A process that is never idle releases its memory after this many checks. */
const MAX_BUSY_CHECKS = 15;

const SWEEP_INTERVAL_MS = 10_000;
/** Above this rate, the next calls would need the released memory again immediately. */
const MAX_QUIET_CALLS_PER_SECOND = 25;
/** A busy or idle server releases memory once in this many sweeps. */
const SWEEPS_PER_FORCED_RELEASE = 6;
/** A burst can hide growth: the heap grows back before a sweep has seen its small size. */
const SWEEPS_PER_FORCED_SHRINK = 12;
/** Less growth than this is not worth a compacting garbage collection. */
const MIN_HEAP_GROWTH_BYTES = 8 * MEBIBYTE;

/** Decides when freed memory is returned to the operating system. */
export interface MemoryRelease {
  /** Reports buffers that are no longer used: a call's request and response, or HTTP bodies. */
  readonly buffersFreed: (bytes: number) => void;
  /** @param peakHostBytes the run's host memory, including `/tmp` */
  runEnded(peakHostBytes: number): void;
  /**
   * Starts to return untracked memory periodically: the garbage of small calls, downloads and
   * compiles, the memory of stopped threads, and the pool's unused slots.
   */
  startSweeping(native: Pick<NativeEngine, "releaseMemory">): void;
  close(): void;
}

/**
 * Once enough memory has been freed, returns it after the first second in which no call or run
 * ends, or after 15 s at the latest. The host memory of a large run is trimmed within a second
 * anyway, because the memory budget has already given it to other runs.
 */
export function createMemoryRelease(
  memory: Pick<
    typeof Process,
    "heapBytes" | "returnMemory" | "shrinkHeap" | "trimMemory" | "tuneAllocator"
  >,
): MemoryRelease {
  let freedBytes = 0;
  let isBusy = false;
  let needsTrim = false;
  let checks = 0;
  let timer: NodeJS.Timeout | undefined;
  let sweeper: NodeJS.Timeout | undefined;
  let calls = 0;
  let sweeps = 0;
  /** The heap's smallest size since it was last shrunk. */
  let minHeapBytes = 0;

  function add(bytes: number): void {
    isBusy = true;
    freedBytes += bytes;
    scheduleCheck();
  }

  function scheduleCheck(): void {
    if (needsTrim || freedBytes >= MIN_TOTAL_BYTES)
      timer ??= setTimeout(check, CHECK_INTERVAL_MS).unref();
  }

  function check(): void {
    timer = undefined;
    if (freedBytes >= MIN_TOTAL_BYTES) checks += 1;
    if (checks >= (isBusy ? MAX_BUSY_CHECKS : 1)) {
      freedBytes = 0;
      checks = 0;
      memory.returnMemory();
    } else if (needsTrim) memory.trimMemory();
    isBusy = false;
    needsTrim = false;
    scheduleCheck();
  }

  function sweep(native: Pick<NativeEngine, "releaseMemory">): void {
    const callsPerSecond = calls / (SWEEP_INTERVAL_MS / 1_000);
    const isQuiet = calls > 0 && callsPerSecond <= MAX_QUIET_CALLS_PER_SECOND;
    calls = 0;
    sweeps += 1;
    if (!isQuiet && sweeps % SWEEPS_PER_FORCED_RELEASE !== 0) return;
    const heapBytes = memory.heapBytes();
    minHeapBytes = Math.min(minHeapBytes, heapBytes);
    const hasGrown = heapBytes >= minHeapBytes + MIN_HEAP_GROWTH_BYTES;
    if (hasGrown || sweeps % SWEEPS_PER_FORCED_SHRINK === 0) {
      memory.shrinkHeap();
      minHeapBytes = heapBytes;
    }
    // A failed release is harmless, and the next sweep retries.
    native.releaseMemory().catch(() => undefined);
  }

  return {
    buffersFreed(bytes) {
      calls += 1;
      add(bytes > MAX_IGNORED_BUFFER_BYTES ? bytes : 0);
    },
    startSweeping(native) {
      memory.tuneAllocator();
      sweeper = setInterval(sweep, SWEEP_INTERVAL_MS, native).unref();
    },
    runEnded(peakHostBytes) {
      const isLarge = peakHostBytes >= MIN_RUN_BYTES;
      needsTrim ||= isLarge;
      add(isLarge ? peakHostBytes : 0);
    },
    close() {
      clearTimeout(timer);
      clearInterval(sweeper);
    },
  };
}
