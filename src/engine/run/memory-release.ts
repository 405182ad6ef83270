/**
 * Less host memory than this is not released, because the next run reuses it. `report.rs` omits the
 * report below this size.
 */
const MIN_RUN_BYTES = 4 * 1024 * 1024;
const MIN_TOTAL_BYTES = 8 * 1024 * 1024;
const DELAY_MS = 1_000;

/** Returns the host memory of finished runs to the system; the C library would keep it. */
export interface MemoryRelease {
  runEnded(peakHostBytes: number): void;
  close(): void;
}

/** Calls `release` at most once a second, and only after runs that used much host memory. */
export function createMemoryRelease(release: () => void): MemoryRelease {
  let freedBytes = 0;
  let timer: NodeJS.Timeout | undefined;
  return {
    runEnded(peakHostBytes) {
      if (peakHostBytes < MIN_RUN_BYTES) return;
      freedBytes += peakHostBytes;
      if (freedBytes < MIN_TOTAL_BYTES) return;
      timer ??= setTimeout(() => {
        timer = undefined;
        freedBytes = 0;
        release();
      }, DELAY_MS).unref();
    },
    close: () => clearTimeout(timer),
  };
}
