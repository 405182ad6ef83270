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
 * Limits scale with module size, which also bounds a compile bomb. A 77 MB module with its snapshot
 * needs 1.8 GB of address space and 90 CPU seconds. The base includes the 64 MiB malloc arena that
 * the C library reserves for other threads.
 */
const BASE_ADDRESS_SPACE_BYTES = 320 * MEBIBYTE;
const ADDRESS_SPACE_PER_BYTE = 24;
/**
 * The extra address space that the child allows itself for a snapshot; see
 * `native/wasmtime-compile/src/limits.rs`.
 */
const SNAPSHOT_ADDRESS_SPACE_BYTES = 512 * MEBIBYTE;
/**
 * Estimated bytes of compiled code and snapshot per module byte. The quota measures the actual size
 * afterwards.
 */
const CODE_BYTES_PER_BYTE = 4;
const BASE_CPU_SECONDS = 20;
const CPU_SECONDS_PER_MEBIBYTE = 3;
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
  | { readonly kind: "none"; readonly reason: string }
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
  /** See `EngineOptions` for this option and the two that follow it. */
  readonly maxTotalCompileMemoryBytes?: number;
  readonly preemptsSnapshots?: boolean;
  readonly quota?: CacheQuota | null;
}

/**
 * The most memory that the compiler process can use for a module, given its address-space limit.
 */
export function compileMemoryBytes(
  moduleBytes: number,
  withSnapshot: boolean,
): number {
  return (
    BASE_ADDRESS_SPACE_BYTES +
    ADDRESS_SPACE_PER_BYTE * moduleBytes +
    (withSnapshot ? SNAPSHOT_ADDRESS_SPACE_BYTES : 0)
  );
}

/** No child process starts before the first job. */
export function createCompiler(
  options: CompilerOptions,
  clock: Clock,
  logger: Logger,
  metrics: Pick<Metrics, "compileEnded" | "tenantThrottled">,
): Compiler {
  const { preemptsSnapshots = false, quota = null } = options;
  const maxMemoryBytes = (options.maxTotalCompileMemoryBytes ?? 0) || Infinity;
  const checks = createCompileQueue(MAX_CONCURRENT_CHECKS, Infinity, clock);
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
      const { memoryLimitBytes } = options;
      return await jobs.run({ lane: checks, demand }, (signal) =>
        startJob(module, { check: { memoryLimitBytes } }, signal),
      );
    },
    async compile(module, kind, artifactPath, extras = {}) {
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
      const fits = (withSnapshot: boolean) =>
        isSmall(module) ||
        compileMemoryBytes(module.sizeBytes, withSnapshot) <= maxMemoryBytes;
      if (!fits(false)) return tooLargeToCompile(module, maxMemoryBytes);
      const withSnapshot = onSnapshot !== undefined && fits(true);
      const task = {
        ...{ kind, artifactPath, sparePath, quick: isBaseline, cpu: null },
        snapshot: withSnapshot ? snapshotBounds : null,
      };
      const outcome = await jobs.run(
        {
          lane: isSmall(module) ? small : large,
          demand: isForSnapshot ? lastingDemand(demand) : demand,
          isBaseline: isBaseline && !isSmall(module),
          memoryBytes: compileMemoryBytes(module.sizeBytes, withSnapshot),
          disk: {
            digest: module.digest,
            bytes: CODE_BYTES_PER_BYTE * module.sizeBytes,
          },
          isBackground: preemptsSnapshots && isForSnapshot,
          isPreemptible: preemptsSnapshots && withSnapshot,
        },
        (signal) =>
          incremental === undefined
            ? compileLogged(module, task, logFields, signal)
            : compileIncrementally(
                module,
                task,
                incremental,
                logFields,
                signal,
              ),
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

  /**
   * Reads the incremental cache only after the job leaves the queue, so that a compile finds the
   * entries that the previous compile wrote.
   */
  async function compileIncrementally(
    module: ModuleFile,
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
    module: ModuleFile,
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
    module: ModuleFile,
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
      threads: Math.min(MAX_THREADS, availableParallelism()),
    };
    return runCompiler(job, signal);
  }
}

function isSmall({ sizeBytes }: ModuleFile): boolean {
  return sizeBytes <= SMALL_MODULE_BYTES;
}

function tooLargeToCompile(
  { sizeBytes }: ModuleFile,
  maxBytes: number,
): CompileFailure {
  const mebibytes = (bytes: number) => Math.ceil(bytes / MEBIBYTE);
  return {
    kind: "exhausted",
    text: `its compile may need ${mebibytes(compileMemoryBytes(sizeBytes, false))} MiB, more than the runtime's --max-total-compile-memory of ${mebibytes(maxBytes)} MiB`,
  };
}
