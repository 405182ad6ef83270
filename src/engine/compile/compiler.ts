import { statSync } from "node:fs";

import { includesPlatform, PLATFORM_DEMAND } from "../../common/demand.js";
import {
  type CacheQuota,
  type Clock,
  CODE_BYTES_PER_MODULE_BYTE,
  type Demand,
  type Logger,
  type Metrics,
  type ModuleFile,
  type ModuleKind,
  type PrecompiledCode,
} from "../../common/ports.js";
import { createCompileJobs } from "./compile-jobs.js";
import {
  checkMemoryBytes,
  type CompileBudget,
  compileMemoryBytes,
  minGoCompileBytes,
  NO_BUDGET,
  overBudget,
} from "./compile-memory.js";
import { type CompileQueue, createCompileQueue } from "./compile-queue.js";
import { createLauncher, type LaunchExtras } from "./compiler-launcher.js";
import {
  SNAPSHOT_SUFFIX,
  type CompileFailure,
  type CompilerOutcome,
  type PackedCode,
  type SnapshotBounds,
} from "./compiler-process.js";
import {
  type Allowance,
  allowanceFor,
  type CheckedFile,
  NO_ALLOWANCE,
  largestFunctionAdvice,
} from "./large-functions.js";
import {
  runSnapshotJob,
  type SnapshotRequest,
  type SnapshotResult,
} from "./snapshot-job.js";

/** Modules up to this size have their own queue, so they never wait behind a large module. */
export const SMALL_MODULE_BYTES = 2 * 1024 * 1024;
/** Checks take milliseconds and never wait for a compile. Each holds a whole module in memory. */
const MAX_CONCURRENT_CHECKS = 2;

/**
 * Checks and compiles modules in child processes. Small and large modules have separate queues,
 * each fair per tenant.
 */
export interface Compiler {
  /** Runs the structural pre-check, and refuses a module that cannot fit into the compile memory. */
  check(module: ModuleFile, demand?: Demand): Promise<CompilerOutcome>;
  /**
   * Writes the artifact to `artifactPath`, which must not exist. Resolves to `null` once the file
   * is complete.
   */
  compile(
    module: CheckedFile,
    kind: ModuleKind,
    artifactPath: string,
    extras?: CompileExtras,
  ): Promise<CompileFailure | WrittenToSparePath | null>;
  /**
   * Writes compressed precompiled code for a CPU target to `packedPath`, which must not exist. If a
   * snapshot is requested and possible, it is written next to that file.
   */
  compileFor(
    cpu: string,
    module: CheckedFile,
    kind: ModuleKind,
    packedPath: string,
    wantsSnapshot: boolean,
  ): Promise<CompileFailure | PackedVariants>;
  /**
   * Decompresses precompiled code to `artifactPath`, which must not exist. Resolves to `null` if
   * the digest and size match.
   */
  unpack(
    code: Pick<PrecompiledCode, "digest" | "kind" | "sizeBytes">,
    packedPath: string,
    artifactPath: string,
  ): Promise<CompileFailure | null>;
  /** Takes a snapshot of a module that is already compiled. Resolves when the process has exited. */
  snapshot(request: SnapshotRequest): Promise<SnapshotResult>;
  /** Resolves when all jobs submitted so far have ended, including their snapshots. */
  idle(): Promise<void>;
  /** Kills running jobs. Waiting jobs fail with `unavailable`. */
  close(): void;
}

export interface CompileExtras extends LaunchExtras {
  /** Used if `artifactPath` is not writable. Its directory must not exist. */
  readonly sparePath?: string;
  /** Whether to produce baseline code, which compiles fast and runs slowly. */
  readonly isBaseline?: boolean;
  /** Requests a snapshot. Called once, with the result of the attempt. */
  readonly onSnapshot?: ((taken: SnapshotResult) => void) | undefined;
  /**
   * Whether the compile currently lets all others go first. If it is running when another needs its
   * slot or memory, it fails with `PREEMPTED`.
   */
  readonly yields?: (() => boolean) | undefined;
  /** Cancels the compile and its snapshot. `onSnapshot` is then not called. */
  readonly signal?: AbortSignal | undefined;
}

/** The precompiled code variants; `null` for a variant that was not written. */
export interface PackedVariants {
  readonly plain: PackedCode | null;
  readonly snapshot: PackedCode | null;
}

/**
 * The artifact is complete but was written to the spare path. `text` is the error from the primary
 * path.
 */
export interface WrittenToSparePath {
  readonly kind: "spared";
  readonly text: string;
}

export interface CompilerOptions {
  readonly stackLimitBytes: number;
  /** The memory limit of a run. A module whose initial memory is larger is refused. */
  readonly memoryLimitBytes: number;
  /** The maximum time limit of a run. */
  readonly timeoutLimitMs: number;
  readonly maxResponseBytes: number;
  /** The maximum number of concurrent compiles of large modules. */
  readonly maxConcurrentCompiles: number;
  /** See `EngineOptions` for this option and those that follow it. */
  readonly maxTotalCompileMemoryBytes?: number;
  readonly compileBudget?: CompileBudget | undefined;
  readonly preemptsSnapshots?: boolean;
  readonly quota?: CacheQuota | null;
}

interface CompileRequest {
  readonly module: ModuleFile;
  readonly kind: ModuleKind;
  readonly artifactPath: string;
  readonly extras: CompileExtras;
  readonly allowance: Allowance;
}

/** No child process starts before the first job. */
export function createCompiler(
  options: CompilerOptions,
  clock: Clock,
  logger: Logger,
  metrics: Pick<Metrics, "compileEnded" | "tenantThrottled">,
): Compiler {
  const { compileBudget: budget = NO_BUDGET, preemptsSnapshots = false } =
    options;
  const checks = createCompileQueue(
    MAX_CONCURRENT_CHECKS,
    budget.checkBytes,
    clock,
  );
  const small = createCompileQueue(1, budget.smallBytes, clock);
  const large = createCompileQueue(
    options.maxConcurrentCompiles,
    (options.maxTotalCompileMemoryBytes ?? 0) || Infinity,
    clock,
  );
  const unpacking = createCompileQueue(1, Infinity, clock);
  const jobs = createCompileJobs(options.quota ?? null, metrics);
  const launcher = createLauncher(
    options.stackLimitBytes,
    () => jobs.isClosed,
    clock,
    logger,
    metrics,
  );
  const snapshotBounds: SnapshotBounds = {
    timeoutMs: options.timeoutLimitMs,
    memoryLimitBytes: options.memoryLimitBytes,
    maxResponseBytes: options.maxResponseBytes,
  };

  return {
    async check(module, demand) {
      const task = { check: { memoryLimitBytes: options.memoryLimitBytes } };
      const memoryBytes = checkMemoryBytes(module.sizeBytes);
      const lane = memoryBytes <= checks.maxBytes ? checks : large;
      const outcome = await jobs.run({ lane, demand, memoryBytes }, (control) =>
        launcher.start(module, task, control),
      );
      const isTooLarge =
        outcome.kind === "done"
          ? !isSmall(module) &&
            minGoCompileBytes(outcome.goCodeBytes ?? 0) > large.maxBytes
          : outcome.kind === "over-budget" && lane === large;
      if (!isTooLarge) return outcome;
      const largeFunctions =
        outcome.kind === "done" ? outcome.largeFunctions : undefined;
      const checked = { ...module, largeFunctions };
      const allowance = allowanceFor(checked);
      const failure = overBudget(
        module.sizeBytes,
        large.maxBytes,
        budget,
        allowance,
      );
      return withLargestFunction(failure, checked, allowance);
    },
    async compile(module, kind, artifactPath, extras = {}) {
      const { demand = PLATFORM_DEMAND, isBaseline = false } = extras;
      const allowance =
        includesPlatform(demand) && !isBaseline
          ? allowanceFor(module)
          : NO_ALLOWANCE;
      const request = { module, kind, artifactPath, extras, allowance };
      const { sizeBytes } = module;
      // The memory for a snapshot does not depend on the module size.
      const minBytes = extras.onSnapshot
        ? compileMemoryBytes(sizeBytes, true)
        : 1;
      const startsSmall = isSmall(module) && small.maxBytes >= minBytes;
      let outcome = await compileIn(startsSmall ? small : large, request);
      // A small module with very large functions is retried with more memory.
      if (startsSmall && outcome?.kind === "over-budget")
        outcome = await compileIn(large, request);
      if (outcome?.kind === "over-budget")
        outcome = overBudget(sizeBytes, large.maxBytes, budget, allowance);
      if (outcome === null || outcome.kind === "spared") return outcome;
      return withLargestFunction(outcome, module, allowance);
    },
    async compileFor(cpu, module, kind, packedPath, wantsSnapshot) {
      const task = {
        kind,
        artifactPath: packedPath,
        sparePath: null,
        quick: false,
        cpu,
        snapshot: wantsSnapshot ? snapshotBounds : null,
      };
      const allowance = allowanceFor(module);
      return await new Promise((resolve) => {
        void jobs
          .run(
            { lane: isSmall(module) ? small : large },
            (control) =>
              launcher.compile(module, task, { ...control, allowance }),
            (ended, taken) => {
              if (ended.kind !== "done" || taken === "preempted") return;
              resolve({
                plain: ended.code ?? null,
                snapshot: taken.kind === "taken" ? taken.code : null,
              });
            },
          )
          .then((outcome) => {
            if (outcome.kind !== "done")
              resolve(withLargestFunction(outcome, module, allowance));
          });
      });
    },
    async unpack({ digest, kind, sizeBytes }, packedPath, artifactPath) {
      const packed = {
        digest,
        sizeBytes,
        filePath: packedPath,
        description: "precompiled code",
      };
      const outcome = await jobs.run(
        { lane: unpacking, disk: { digest, bytes: sizeBytes } },
        (control) =>
          launcher.start(packed, { unpack: { kind, artifactPath } }, control),
      );
      return outcome.kind === "done" ? null : outcome;
    },
    snapshot: (request) =>
      runSnapshotJob(request, {
        jobs,
        launcher,
        budget,
        lane: large,
        bounds: snapshotBounds,
        isBackground: preemptsSnapshots,
      }),
    idle: () => jobs.idle(),
    close: () => jobs.close(),
  };

  async function compileIn(
    lane: CompileQueue,
    { module, kind, artifactPath, extras, allowance }: CompileRequest,
  ): ReturnType<Compiler["compile"]> {
    const { isBaseline = false, onSnapshot, sparePath = null } = extras;
    const { demand = PLATFORM_DEMAND } = extras;
    const withSnapshot = onSnapshot !== undefined;
    const task = {
      kind,
      artifactPath,
      sparePath,
      quick: isBaseline,
      cpu: null,
      snapshot: withSnapshot ? snapshotBounds : null,
    };
    // Each file is measured before its consumer renames it.
    let writtenBytes = 0;
    const outcome = await jobs.run(
      {
        lane,
        signal: extras.signal,
        yields: extras.yields,
        demand,
        isBaseline: isBaseline && !isSmall(module),
        memoryBytes: compileMemoryBytes(
          module.sizeBytes,
          withSnapshot,
          allowance,
        ),
        disk: {
          digest: module.digest,
          bytes: CODE_BYTES_PER_MODULE_BYTE * module.sizeBytes,
          writtenBytes: () => writtenBytes,
        },
        isPreemptible: preemptsSnapshots && withSnapshot,
      },
      async (control) => {
        const run = await launcher.compile(
          module,
          task,
          { ...control, allowance },
          extras,
        );
        await run.outcome;
        writtenBytes += fileBytes(artifactPath);
        writtenBytes += extras.incremental?.writtenBytes ?? 0;
        return run;
      },
      (ended, taken) => {
        const isSpared = ended.kind === "done" && ended.spared !== undefined;
        const path =
          (isSpared ? (sparePath ?? "") : artifactPath) + SNAPSHOT_SUFFIX;
        writtenBytes += fileBytes(path);
        if (taken === "preempted") onSnapshot?.({ kind: taken, path });
        else if (taken.kind === "taken")
          onSnapshot?.({
            kind: "taken",
            path,
            warmUpSkipped: taken.warmUpSkipped,
            isUncertain: taken.isUncertain,
          });
        else if (taken.kind === "over-budget") {
          const { text } = overBudget(module.sizeBytes, lane.maxBytes, budget);
          onSnapshot?.({ ...taken, kind: "none", reason: text, path });
        } else onSnapshot?.({ ...taken, kind: "none", path });
      },
    );
    if (outcome.kind !== "done") return outcome;
    const { spared } = outcome;
    return spared === undefined ? null : { kind: "spared", text: spared };
  }
}

/** Names the function that may have caused a compile to exceed its limits. */
function withLargestFunction(
  failure: CompileFailure,
  module: CheckedFile,
  given: Allowance,
): CompileFailure {
  const { largeFunctions } = module;
  const { functionBytes } = allowanceFor(module);
  const mayBeCause =
    failure.kind === "exhausted" ||
    (failure.kind === "over-budget" && functionBytes > 0);
  if (largeFunctions === undefined || !mayBeCause) return failure;
  const text = `${failure.text}. ${largestFunctionAdvice(largeFunctions)}`;
  if (given.functionBytes === functionBytes) return { ...failure, text };
  return {
    ...failure,
    text: `${text}. With module.from, such a module needs precompiled code`,
    isOnlyForTenants: true,
  };
}

/** Returns 0 if the file is missing or the cache directory is unusable. */
function fileBytes(path: string): number {
  try {
    return statSync(path).size;
  } catch {
    return 0;
  }
}

function isSmall({ sizeBytes }: ModuleFile): boolean {
  return sizeBytes <= SMALL_MODULE_BYTES;
}
