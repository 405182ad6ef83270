import { utimesSync } from "node:fs";
import type { Clock } from "../../../src/common/ports.js";

export { recordingLogger } from "../../support/output/recorded-log.js";

/**
 * A manually advanced clock. It starts at the real time, so that it agrees with file timestamps.
 */
export function manualClock(startMs = Date.now()) {
  let passedMs = 0;
  return {
    nowMs: () => startMs + passedMs,
    monotonicMs: () => passedMs,
    advance(ms: number) {
      passedMs += ms;
    },
  } satisfies Clock & { advance(ms: number): void };
}

/** Sets a file's access and modification times. */
export function setTime(filePath: string, unixMs: number): void {
  utimesSync(filePath, unixMs / 1000, unixMs / 1000);
}
