/** The compiler job that takes a snapshot of a module that is already compiled. */
import { existsSync } from "node:fs";
import { dirname } from "node:path";

import { lastingDemand } from "../../common/demand.js";
import type { Demand, Digest, EnvVariable } from "../../common/ports.js";
import type { OpenArtifact } from "../native.js";
import type { FailureCause } from "../retry.js";
import type { BorrowMemory } from "../run/memory-loan.js";
import type { CompileJobs, JobControl } from "./compile-jobs.js";
import { type CompileBudget, compileMemoryBytes } from "./compile-memory.js";
import type { CompileQueue } from "./compile-queue.js";
import type { Launcher } from "./compiler-launcher.js";
import type {
  CompilerRun,
  SnapshotBounds,
  SnapshotOutcome,
} from "./compiler-process.js";

/** The estimated size of a snapshot, per byte of its module's artifact. */
const DISK_BYTES_PER_CODE_BYTE = 0.4;
/** The process holds about four copies of the snapshot. */
const MEMORY_BYTES_PER_CODE_BYTE = 2;
const BASE_MEMORY_BYTES = 32 * 1024 * 1024;

export interface SnapshotRequest {
  readonly digest: Digest;
  readonly artifact: OpenArtifact;
  readonly stepEnv: readonly EnvVariable[];
  /** Must not exist. */
  readonly snapshotPath: string;
  /** Used if `snapshotPath` is not writable. Its directory must not exist. */
  readonly sparePath: string;
  readonly demand: Demand;
  /** For a pod that is too small to have compiled the module itself. */
  readonly borrowMemory: BorrowMemory;
  /** Checked last before the code runs, because its signing key can be withdrawn while the job waits. */
  readonly mayStart: () => boolean;
}

export interface SnapshotFailure {
  readonly kind: "none";
  readonly reason: string;
  readonly cause: FailureCause;
}

/** The receiver must discard `path`, where even a failed attempt may have left a partial file. */
export type SnapshotResult = { readonly path: string } & (
  | {
      readonly kind: "taken";
      readonly warmUpSkipped?: string | undefined;
      readonly isUncertain: boolean;
    }
  | SnapshotFailure
  /** The process was killed to let a waiting compile start. */
  | { readonly kind: "preempted" }
  /** The runtime is shutting down. */
  | { readonly kind: "closed" }
);

export interface SnapshotJobParts {
  readonly jobs: CompileJobs;
  readonly launcher: Launcher;
  readonly lane: CompileQueue;
  readonly budget: CompileBudget;
  readonly bounds: SnapshotBounds;
  /** Whether the job yields to every compile. */
  readonly isBackground: boolean;
}

/** Resolves when the process has exited. Rejects if the job may no longer start. */
export async function runSnapshotJob(
  request: SnapshotRequest,
  { jobs, launcher, lane, budget, bounds, isBackground }: SnapshotJobParts,
): Promise<SnapshotResult> {
  const { digest, snapshotPath, sparePath, stepEnv } = request;
  const { fd, kind, sizeBytes } = request.artifact;
  // The child reads the very file that this process authenticated, even if it was evicted since.
  const file = { digest, sizeBytes, filePath: "/dev/fd/0", description: "" };
  const env = stepEnv.map(({ name, value }) => [name, value] as const);
  const task = { snapshot: { kind, snapshotPath, sparePath, bounds, env } };
  const neededBytes =
    BASE_MEMORY_BYTES + MEMORY_BYTES_PER_CODE_BYTE * sizeBytes;

  let ended: Promise<SnapshotOutcome | "preempted"> | undefined;
  async function start({
    memoryBytes,
    signal,
  }: JobControl): Promise<CompilerRun> {
    const missingBytes = neededBytes - (memoryBytes ?? Infinity);
    const loan = await request.borrowMemory(missingBytes, signal);
    if (!request.mayStart()) {
      loan.release();
      throw new Error("the snapshot is no longer needed");
    }
    const control = {
      signal,
      memoryBytes: memoryBytes && memoryBytes + loan.bytes,
    };
    const run = launcher.start(file, task, control, fd);
    ended = run.snapshot.then((taken) => {
      loan.release();
      return signal.aborted ? "preempted" : taken;
    });
    return run;
  }

  const outcome = await jobs.run(
    {
      lane,
      isBackground,
      demand: lastingDemand(request.demand),
      memoryBytes: compileMemoryBytes(sizeBytes, true),
      disk: { digest, bytes: Math.ceil(DISK_BYTES_PER_CODE_BYTE * sizeBytes) },
    },
    start,
  );
  const taken = await ended;
  const path = existsSync(dirname(sparePath)) ? sparePath : snapshotPath;
  if (jobs.isClosed) return { kind: "closed", path };
  if (taken === "preempted") return { kind: taken, path };
  if (taken === undefined) {
    const reason = outcome.kind === "done" ? "" : outcome.text;
    return { kind: "none", reason, cause: "transient", path };
  }
  if (taken.kind === "taken") return { ...taken, path };
  const enoughBytes = Math.max(neededBytes, 2 * lane.maxBytes);
  const advice =
    taken.kind === "over-budget"
      ? `: give the runtime ${budget.limitFor(enoughBytes)}`
      : "";
  return { ...taken, kind: "none", reason: taken.reason + advice, path };
}
