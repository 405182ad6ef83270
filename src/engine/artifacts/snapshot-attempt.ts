/** What module snapshots and step snapshots share: dependencies, queueing and failure reports. */
import type { Clock, LogFields, Logger, Metrics } from "../../common/ports.js";
import { WorkQueue } from "../../util/work-queue.js";
import type { Compiler } from "../compile/compiler.js";
import type { SnapshotFailure } from "../compile/snapshot-job.js";
import type { ModuleStore } from "../load/module-store.js";
import { type NativeEngine, nativeError } from "../native.js";
import { LOAD_ERROR_CAUSES } from "../retry.js";
import type { BorrowMemory } from "../run/memory-loan.js";
import type { ArtifactStore } from "./artifact-store.js";

export interface SnapshotsParts {
  readonly native: NativeEngine;
  readonly store: ModuleStore;
  readonly artifacts: ArtifactStore;
  readonly compiler: Compiler;
  readonly borrowMemory: BorrowMemory;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Pick<Metrics, "snapshotEnded">;
}

/** Runs one job at a time, so that snapshots never fill a tenant's place in the compile queue. */
export function createSnapshotQueue(clock: Clock): WorkQueue<null> {
  return new WorkQueue<null>(
    (_next, running) => (running.length === 0 ? "start" : "block"),
    clock,
  );
}

/** Converts an error from sealing or loading a snapshot. */
export function storageFailure(thrown: unknown): SnapshotFailure {
  const { code, text } = nativeError(thrown);
  return { kind: "none", reason: text, cause: LOAD_ERROR_CAUSES[code] };
}

/** @param retryInMs Infinity if the failure is final */
export function reportFailure(
  { logger, metrics }: SnapshotsParts,
  fields: LogFields,
  retryInMs: number,
): void {
  if (retryInMs < Infinity) {
    logger.warn(
      { ...fields, retryInMs: Math.round(retryInMs) },
      "snapshot failed; a later call retries it",
    );
    return;
  }
  logger.info(fields, "no snapshot: every run initializes the module");
  metrics.snapshotEnded("none");
}
