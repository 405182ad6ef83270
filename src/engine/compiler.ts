import { availableParallelism } from "node:os";

import { lastingDemand, PLATFORM_DEMAND } from "../common/demand.js";
import type {
  CacheQuota,
  Clock,
  Demand,
  LogFields,
  Logger,
  Metrics,
  ModuleFile,
  ModuleKind,
  PublishedCode,
} from "../common/ports.js";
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

/** Modules up to this size have a lane of their own and never wait behind a large one. */
export const SMALL_MODULE_BYTES = 2 * 1024 * 1024;
/** Checks take milliseconds and wait for no compile; each holds a module's bytes meanwhile. */
const MAX_CONCURRENT_CHECKS = 2;
const MEBIBYTE = 1024 * 1024;
/**
 * 77 MB take 1.8 GB of address space and 90 CPU seconds with their snapshot; a bomb gets what its size
 * allows. The base has the 64 MiB that the C library sets aside for what other threads allocate.
 */
const BASE_ADDRESS_SPACE_BYTES = 320 * MEBIBYTE;
const ADDRESS_SPACE_PER_BYTE = 24;
/** What the child adds to that for a snapshot, in `native/wasmtime-compile/src/limits.rs`. */
const SNAPSHOT_ADDRESS_SPACE_BYTES = 512 * MEBIBYTE;
/** The usual size of compiled code with its snapshot. The quota measures the actual size afterwards. */
const CODE_BYTES_PER_BYTE = 4;
const BASE_CPU_SECONDS = 20;
const CPU_SECONDS_PER_MEBIBYTE = 3;
/** The address space must hold every thread's stack and heap: more threads need more of it. */
const MAX_THREADS = 4;
const PROGRESS_EVERY_MS = 5_000;

/** Checks and compiles modules in child processes; compiles in two lanes by size, fairly by tenant. */
export interface Compiler {
  /** Runs the structural pre-check. */
  check(module: ModuleFile, demand?: Demand): Promise<CompilerOutcome>;
  /**
   * Writes the artifact to `artifactPath`, which must not exist. Resolves to `null` when it is there and
   * whole.
   */
  compile(
    module: ModuleFile,
    kind: ModuleKind,
    artifactPath: string,
    extras?: CompileExtras,
  ): Promise<CompileFailure | Spared | null>;
  /**
   * Writes code for every processor of a kind, packed, to `packedPath`, which must not exist, and the
   * snapshot of the module beside it where one is wanted and can be taken.
   */
  compileFor(
    cpu: string,
    module: ModuleFile,
    kind: ModuleKind,
    packedPath: string,
    wantsSnapshot: boolean,
  ): Promise<CompileFailure | PackedVariants>;
  /** Unpacks such code to `artifactPath`, which must not exist. Resolves to `null` when it is what it was. */
  unpack(
    code: Pick<PublishedCode, "digest" | "kind" | "sizeBytes">,
    packedPath: string,
    artifactPath: string,
  ): Promise<CompileFailure | null>;
  /** Resolves when all that was asked for so far has ended, with its snapshot. */
  idle(): Promise<void>;
  /** Kills what runs; whoever waits gets `unavailable`. */
  close(): void;
}

/** What else there is to a compile. */
export interface CompileExtras {
  /** Where the artifact goes when it cannot be written; its directory must not exist. */
  readonly sparePath?: string;
  /** Whether the code is to be made quickly, and not to be quick. */
  readonly quick?: boolean;
  /** Wants a snapshot as well, and is called once when the compiler is done with it. */
  readonly onSnapshot?: ((taken: TakenSnapshot) => void) | undefined;
  readonly incremental?: IncrementalCompile | undefined;
  /** Of the request that began it. */
  readonly logFields?: LogFields;
  /** By default it is the platform's. */
  readonly demand?: Demand | undefined;
  /** Whether it is only for the snapshot: the module has its code already. */
  readonly isForSnapshot?: boolean | undefined;
}

/** What was packed, if it was. */
export interface PackedVariants {
  readonly plain: PackedCode | null;
  readonly snapshot: PackedCode | null;
}

/** Where a snapshot was written, or why there is none. */
export type TakenSnapshot =
  | {
      readonly kind: "taken";
      readonly path: string;
      readonly warmUpSkipped?: string | undefined;
    }
  | { readonly kind: "none"; readonly reason: string }
  /** A compile would have waited for it. Part of a file may be at `path`. */
  | { readonly kind: "preempted"; readonly path: string };

/** The artifact is whole and at the spare path; `text` says why. */
export interface Spared {
  readonly kind: "spared";
  readonly text: string;
}

/** Options of {@link createCompiler}. */
export interface CompilerOptions {
  readonly stackLimitBytes: number;
  /** Ceiling of a run's memory: a module that starts with more is refused. */
  readonly memoryLimitBytes: number;
  /** Ceiling of a run's time. */
  readonly timeoutLimitMs: number;
  readonly maxResponseBytes: number;
  /** Large modules compiled at once. */
  readonly maxConcurrentCompiles: number;
  /** These three are as in `EngineOptions`. */
  readonly maxTotalCompileMemoryBytes?: number;
  readonly preemptsSnapshots?: boolean;
  readonly quota?: CacheQuota | null;
}

/** The most memory that the compiler's process can use for a module, by its address space limit. */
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

/** Makes the compiler; nothing is started before the first check. */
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
        perform(module, { check: { memoryLimitBytes } }, signal),
      );
    },
    async compile(module, kind, artifactPath, extras = {}) {
      const { sparePath = null, quick = false, onSnapshot, logFields } = extras;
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
        ...{ kind, artifactPath, sparePath, quick, cpu: null },
        snapshot: withSnapshot ? snapshotBounds : null,
      };
      const outcome = await jobs.run(
        {
          lane: isSmall(module) ? small : large,
          demand: isForSnapshot ? lastingDemand(demand) : demand,
          isQuick: quick && !isSmall(module),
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
        description: "published code",
      };
      const outcome = await jobs.run(
        { lane: unpacking, disk: { digest, bytes: sizeBytes } },
        (signal) => perform(packed, { unpack: { kind, artifactPath } }, signal),
      );
      return outcome.kind === "done" ? null : outcome;
    },
    idle: () => jobs.idle(),
    close: () => jobs.close(),
  };

  /** Runs in the lane, so that a compile that waited finds the entries of the one before it. */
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
    const fieldsNow = () => ({
      ...logFields,
      digest: module.digest,
      sizeBytes: module.sizeBytes,
      kind: task.kind,
      elapsedMs: Math.round(elapsedMs()),
    });
    const progress = setInterval(() => {
      logger.info(fieldsNow(), "still compiling");
    }, PROGRESS_EVERY_MS);
    const run = perform(module, { compile: task }, signal);
    const outcome = run.outcome.then((ended) => {
      clearInterval(progress);
      metrics.compileEnded(elapsedMs() / 1000);
      if (ended.kind === "done") {
        const counts = ended.incremental && {
          incrementalHits: ended.incremental.hits,
          incrementalMisses: ended.incremental.misses,
        };
        logger.info({ ...fieldsNow(), ...counts }, "compiled");
      } else if (!signal.aborted || jobs.isClosed) {
        logger.warn({ ...fieldsNow(), failure: ended }, "compile failed");
      }
      return ended;
    });
    return { ...run, outcome };
  }

  function perform(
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
