import { mkdtempSync, rmSync, utimesSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { onTestFinished } from "vitest";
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

/** Creates an empty directory that is removed after the test. */
export function makeDir(): string {
  const dir = mkdtempSync(path.join(tmpdir(), "function-wasm-store-"));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  return dir;
}

/** Sets a file's access and modification times. */
export function setTime(filePath: string, unixMs: number): void {
  utimesSync(filePath, unixMs / 1000, unixMs / 1000);
}
