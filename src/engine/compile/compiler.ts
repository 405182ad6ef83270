import { availableParallelism } from "node:os";

import { lastingDemand, PLATFORM_DEMAND } from "../../common/demand.js";
import type {
  CacheQuota,
  Clock,
  Demand,
  LogFields,
  Logger,
  Metrics,
  ModuleFile,
  ModuleKind,
  PrecompiledCode,
} from "../../common/ports.js";
import { createCompileJobs } from "./compile-jobs.js";
import {
  checkMemoryBytes,
  type CompileBudget,
  compileMemoryBytes,
  overBudget,
  tooLargeToCompile,
} from "./compile-memory.js";
import { createCompileQueue } from "./compile-queue.js";
import {
  runCompiler,
  SNAPSHOT_SUFFIX,
  type CompileFailure,
  type CompilerJob,
  type CompilerOutcome,
  type CompilerRun,
  type CompileTask,
  type PackedCode,
  type SnapshotBounds,
} from "./compiler-process.js";
import type { IncrementalCompile } from "./incremental-cache.js";

/** Modules up to this size have their own queue, so they never wait behind a large module. */
export const SMALL_MODULE_BYTES = 2 * 1024 * 1024;
/** Checks take milliseconds and never wait for a compile. Each holds a whole module in memory. */
const MAX_CONCURRENT_CHECKS = 2;
const MEBIBYTE = 1024 * 1024;
/**
 * Estimated bytes of compiled code and snapshot per module byte. The quota measures the actual size
 * afterwards.
 */
const CODE_BYTES_PER_BYTE = 4;
const BASE_CPU_SECONDS = 20;
/**
 * The limit only stops hostile modules, and CPU time can double on an overloaded node. On a 2 GHz Xeon,
 * the templates take up to 2.6 s per MiB, so this leaves a fivefold margin.
 */
const CPU_SECONDS_PER_MEBIBYTE = 15;
/** Each thread's stack and heap count against the address-space limit. */
const MAX_THREADS = 4;
const PROGRESS_INTERVAL_MS = 5_000;

/**
 * Checks and compiles modules in child processes. Small and large modules have separate queues,
 * each fair per tenant.
 */
export interface Compiler {
  /** Runs the structural pre-check. */
  check(module: ModuleFile, demand?: Demand): Promise<CompilerOutcome>;
  /**
   * Writes the artifact to `artifactPath`, which must not exist. Resolves to `null` once the file
   * is complete.
   */
  compile(
    module: ModuleFile,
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
    module: ModuleFile,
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
  /** Resolves when all jobs submitted so far have ended, including their snapshots. */
  idle(): Promise<void>;
  /** Kills running jobs. Waiting jobs fail with `unavailable`. */
  close(): void;
}

export interface CompileExtras {
  /** Used if `artifactPath` is not writable. Its directory must not exist. */
  readonly sparePath?: string;
  /** Whether to produce baseline code, which compiles fast and runs slowly. */
  readonly isBaseline?: boolean;
  /** Requests a snapshot. Called once, with the result of the attempt. */
  readonly onSnapshot?: ((taken: SnapshotResult) => void) | undefined;
  readonly incremental?: IncrementalCompile | undefined;
  /** Log fields of the request that started the compile. */
  readonly logFields?: LogFields;
  /** The tenants that need the compile, for fair scheduling. Defaults to the platform. */
  readonly demand?: Demand | undefined;
  /** Whether the compile only produces a snapshot for a module that is already compiled. */
  readonly isForSnapshot?: boolean | undefined;
  /** Cancels the compile and its snapshot. `onSnapshot` is then not called. */
  readonly signal?: AbortSignal | undefined;
}

/** The precompiled code variants; `null` for a variant that was not written. */
export interface PackedVariants {
  readonly plain: PackedCode | null;
  readonly snapshot: PackedCode | null;
}

/** Where a snapshot was written, or why there is none. */
export type SnapshotResult =
  | {
      readonly kind: "taken";
      readonly path: string;
      readonly warmUpSkipped?: string | undefined;
    }
  | { readonly kind: "none" | "over-budget"; readonly reason: string }
  /**
   * The snapshot was killed to let a waiting compile start. A partial file may remain at `path`.
   */
  | { readonly kind: "preempted"; readonly path: string };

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
}

/** A job's input file, and the memory that the job has reserved. */
type JobInput = ModuleFile & { readonly memoryBytes?: number };

/** No child process starts before the first job. */
export function createCompiler(
  options: CompilerOptions,
  clock: Clock,
  logger: Logger,
  metrics: Pick<Metrics, "compileEnded" | "tenantThrottled">,
): Compiler {
  const {
    compileBudget: budget,
    preemptsSnapshots = false,
    quota = null,
  } = options;
  const maxMemoryBytes = (options.maxTotalCompileMemoryBytes ?? 0) || Infinity;
  const checks = createCompileQueue(
    MAX_CONCURRENT_CHECKS,
    budget?.checkBytes ?? Infinity,
    clock,
  );
  const small = createCompileQueue(1, Infinity, clock);
  const large = createCompileQueue(
    options.maxConcurrentCompiles,
    maxMemoryBytes,
    clock,
  );
  const unpacking = createCompileQueue(1, Infinity, clock);
  const jobs = createCompileJobs(quota, metrics);
  const snapshotBounds: SnapshotBounds = {
    timeoutMs: options.timeoutLimitMs,
    memoryLimitBytes: options.memoryLimitBytes,
    maxResponseBytes: options.maxResponseBytes,
  };

  return {
    async check(module, demand) {
      const task = { check: { memoryLimitBytes: options.memoryLimitBytes } };
      const memoryBytes = checkMemoryBytes(module.sizeBytes);
      const fitsChecks = memoryBytes <= (budget?.checkBytes ?? Infinity);
      const refusal = fitsChecks
        ? null
        : tooLargeToCompile(module.sizeBytes, maxMemoryBytes, budget);
      if (refusal !== null) return refusal;
      return await jobs.run(
        {
          lane: fitsChecks ? checks : large,
          demand,
          memoryBytes: fitsChecks
            ? memoryBytes
            : Math.min(memoryBytes, maxMemoryBytes),
        },
        (signal) => startJob({ ...module, memoryBytes }, task, signal),
      );
    },
    async compile(module, kind, artifactPath, extras = {}) {
      const smallBytes = budget?.smallBytes ?? Infinity;
      const request = { module, kind, artifactPath, extras };
      // The memory for a snapshot does not depend on the module size.
      const needsMore = budget !== undefined && extras.onSnapshot !== undefined;
      if (isSmall(module) && smallBytes > 0 && !needsMore) {
        const outcome = await compileIn(small, smallBytes, request);
        // A small module with very large functions is retried with more memory.
        if (outcome?.kind !== "over-budget") return outcome;
      }
      const outcome =
        tooLargeToCompile(module.sizeBytes, maxMemoryBytes, budget) ??
        (await compileIn(large, maxMemoryBytes, request));
      return budget && outcome?.kind === "over-budget"
        ? overBudget(module.sizeBytes, maxMemoryBytes, budget)
        : outcome;
    },
    async compileFor(cpu, module, kind, packedPath, wantsSnapshot) {
      const task = {
        ...{ kind, artifactPath: packedPath, sparePath: null, quick: false },
        ...{ cpu, snapshot: wantsSnapshot ? snapshotBounds : null },
      };
      return await new Promise((resolve) => {
        void jobs
          .run(
            { lane: isSmall(module) ? small : large },
            (signal) => compileLogged(module, task, undefined, signal),
            (ended, taken) => {
              if (ended.kind !== "done" || taken === "preempted") return;
              resolve({
                plain: ended.code ?? null,
                snapshot: taken.kind === "taken" ? taken.code : null,
              });
            },
          )
          .then((outcome) => {
            if (outcome.kind !== "done") resolve(outcome);
          });
      });
    },
    async unpack({ digest, kind, sizeBytes }, packedPath, artifactPath) {
      const packed = {
        ...{ digest, sizeBytes, filePath: packedPath },
        description: "precompiled code",
      };
      const outcome = await jobs.run(
        { lane: unpacking, disk: { digest, bytes: sizeBytes } },
        (signal) =>
          startJob(packed, { unpack: { kind, artifactPath } }, signal),
      );
      return outcome.kind === "done" ? null : outcome;
    },
    idle: () => jobs.idle(),
    close: () => jobs.close(),
  };

  async function compileIn(
    lane: typeof large,
    laneBytes: number,
    { module, kind, artifactPath, extras }: CompileRequest,
  ): ReturnType<Compiler["compile"]> {
    const {
      sparePath = null,
      isBaseline = false,
      onSnapshot,
      logFields,
    } = extras;
    const {
      demand = PLATFORM_DEMAND,
      incremental,
      isForSnapshot = false,
    } = extras;
    const withSnapshot =
      onSnapshot !== undefined &&
      (budget !== undefined ||
        compileMemoryBytes(module.sizeBytes, true) <= laneBytes);
    const memoryBytes = Math.min(
      compileMemoryBytes(module.sizeBytes, withSnapshot),
      laneBytes,
    );
    const input = { ...module, memoryBytes };
    const task = {
      ...{ kind, artifactPath, sparePath, quick: isBaseline, cpu: null },
      snapshot: withSnapshot ? snapshotBounds : null,
    };
    const outcome = await jobs.run(
      {
        lane,
        signal: extras.signal,
        demand: isForSnapshot ? lastingDemand(demand) : demand,
        isBaseline: isBaseline && !isSmall(module),
        memoryBytes,
        disk: {
          digest: module.digest,
          bytes: CODE_BYTES_PER_BYTE * module.sizeBytes,
        },
        isBackground: preemptsSnapshots && isForSnapshot,
        isPreemptible: preemptsSnapshots && withSnapshot,
      },
      (signal) =>
        incremental === undefined
          ? compileLogged(input, task, logFields, signal)
          : compileIncrementally(input, task, incremental, logFields, signal),
      (ended, taken) => {
        const isSpared = ended.kind === "done" && ended.spared !== undefined;
        const path =
          (isSpared ? (sparePath ?? "") : artifactPath) + SNAPSHOT_SUFFIX;
        if (taken === "preempted") onSnapshot?.({ kind: taken, path });
        else if (!withSnapshot)
          onSnapshot?.({
            kind: "none",
            reason: "it needs more than --max-total-compile-memory",
          });
        else if (budget && taken.kind === "over-budget")
          onSnapshot({
            kind: taken.kind,
            reason: overBudget(module.sizeBytes, laneBytes, budget).text,
          });
        else
          onSnapshot(
            taken.kind === "taken"
              ? { kind: "taken", path, warmUpSkipped: taken.warmUpSkipped }
              : taken,
          );
      },
    );
    if (outcome.kind !== "done") return outcome;
    const { spared } = outcome;
    return spared === undefined ? null : { kind: "spared", text: spared };
  }

  /**
   * Reads the incremental cache only after the job leaves the queue, so that a compile finds the
   * entries that the previous compile wrote.
   */
  async function compileIncrementally(
    module: JobInput,
    task: CompileTask,
    cache: IncrementalCompile,
    logFields: LogFields | undefined,
    signal: AbortSignal,
  ): Promise<CompilerRun> {
    const incremental = await cache.begin();
    const run = compileLogged(
      module,
      { ...task, incremental },
      logFields,
      signal,
    );
    const outcome = run.outcome.then(async (ended) => {
      await cache.end(ended);
      return ended;
    });
    return { ...run, outcome };
  }

  function compileLogged(
    module: JobInput,
    task: CompileTask,
    logFields: LogFields | undefined,
    signal: AbortSignal,
  ): CompilerRun {
    const startedMs = clock.monotonicMs();
    const elapsedMs = () => clock.monotonicMs() - startedMs;
    const currentFields = () => ({
      ...logFields,
      digest: module.digest,
      sizeBytes: module.sizeBytes,
      kind: task.kind,
      elapsedMs: Math.round(elapsedMs()),
    });
    const progress = setInterval(() => {
      logger.info(currentFields(), "still compiling");
    }, PROGRESS_INTERVAL_MS);
    const run = startJob(module, { compile: task }, signal);
    const outcome = run.outcome.then((ended) => {
      clearInterval(progress);
      metrics.compileEnded(elapsedMs() / 1000);
      if (ended.kind === "done") {
        const counts = ended.incremental && {
          incrementalHits: ended.incremental.hits,
          incrementalMisses: ended.incremental.misses,
        };
        logger.info({ ...currentFields(), ...counts }, "compiled");
      } else if (!signal.aborted || jobs.isClosed) {
        logger.warn({ ...currentFields(), failure: ended }, "compile failed");
      }
      return ended;
    });
    return { ...run, outcome };
  }

  function startJob(
    module: JobInput,
    task: CompilerJob["task"],
    signal: AbortSignal,
  ): CompilerRun {
    const mebibytes = Math.ceil(module.sizeBytes / MEBIBYTE);
    const job = {
      task,
      modulePath: module.filePath,
      digest: module.digest,
      sizeBytes: module.sizeBytes,
      stackLimitBytes: options.stackLimitBytes,
      cpuLimitSeconds: BASE_CPU_SECONDS + CPU_SECONDS_PER_MEBIBYTE * mebibytes,
      addressSpaceBytes: compileMemoryBytes(module.sizeBytes, false),
      memoryBytes: budget && module.memoryBytes,
      threads: Math.min(MAX_THREADS, availableParallelism()),
    };
    return runCompiler(job, signal);
  }
}

function isSmall({ sizeBytes }: ModuleFile): boolean {
  return sizeBytes <= SMALL_MODULE_BYTES;
}
