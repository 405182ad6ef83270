import { availableParallelism } from "node:os";

import pLimit from "p-limit";

import type {
  Clock,
  LogFields,
  Logger,
  Metrics,
  ModuleFile,
  ModuleKind,
  PublishedCode,
} from "../common/ports.js";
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
  type SnapshotOutcome,
} from "./compiler-process.js";
import type { IncrementalCompile } from "./incremental-cache.js";

/** Modules up to this size have a lane of their own and never wait behind a large one. */
export const SMALL_MODULE_BYTES = 2 * 1024 * 1024;
/** Checks take milliseconds and wait for no compile; each holds a module's bytes meanwhile. */
const MAX_CONCURRENT_CHECKS = 2;
const MAX_QUEUED = 256;
const MEBIBYTE = 1024 * 1024;
/**
 * 77 MB take 1.8 GB of address space and 90 CPU seconds with their snapshot; a bomb gets what its size
 * allows. The base has the 64 MiB that the C library sets aside for what other threads allocate.
 */
const BASE_ADDRESS_SPACE_BYTES = 320 * MEBIBYTE;
const ADDRESS_SPACE_PER_BYTE = 24;
const BASE_CPU_SECONDS = 20;
const CPU_SECONDS_PER_MEBIBYTE = 3;
/** The address space must hold every thread's stack and heap: more threads need more of it. */
const MAX_THREADS = 4;
const PROGRESS_EVERY_MS = 5_000;

/** Checks and compiles modules in child processes; compiles in two lanes by size. */
export interface Compiler {
  /** Runs the structural pre-check. */
  check(module: ModuleFile): Promise<CompilerOutcome>;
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
  | { readonly kind: "none"; readonly reason: string };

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
}

/** Makes the compiler; nothing is started before the first check. */
export function createCompiler(
  options: CompilerOptions,
  clock: Clock,
  logger: Logger,
  metrics: Pick<Metrics, "compileEnded">,
): Compiler {
  const checks = pLimit(MAX_CONCURRENT_CHECKS);
  const small = pLimit(1);
  const large = pLimit(options.maxConcurrentCompiles);
  const quickly = pLimit(options.maxConcurrentCompiles);
  const unpacking = pLimit(1);
  const jobs = new Set<Promise<void>>();
  const closing = new AbortController();
  const snapshotBounds: SnapshotBounds = {
    timeoutMs: options.timeoutLimitMs,
    memoryLimitBytes: options.memoryLimitBytes,
    maxResponseBytes: options.maxResponseBytes,
  };

  return {
    async check(module) {
      const { memoryLimitBytes } = options;
      return await inLane(checks, () =>
        perform(module, { check: { memoryLimitBytes } }),
      );
    },
    async compile(module, kind, artifactPath, extras = {}) {
      const { sparePath = null, quick = false, onSnapshot, logFields } = extras;
      const snapshot = onSnapshot === undefined ? null : snapshotBounds;
      const task = {
        ...{ kind, artifactPath, sparePath, quick, snapshot },
        cpu: null,
      };
      const outcome = await inLane(
        laneOf(module, quick),
        () =>
          extras.incremental === undefined
            ? compileLogged(module, task, logFields)
            : compileIncrementally(module, task, extras.incremental, logFields),
        (done, taken) => {
          const written =
            done.spared === undefined ? artifactPath : (sparePath ?? "");
          onSnapshot?.(
            taken.kind === "taken"
              ? {
                  kind: "taken",
                  path: written + SNAPSHOT_SUFFIX,
                  warmUpSkipped: taken.warmUpSkipped,
                }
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
        void inLane(
          laneOf(module, false),
          () => compileLogged(module, task, undefined),
          ({ code }, taken) => {
            resolve({
              plain: code ?? null,
              snapshot: taken.kind === "taken" ? taken.code : null,
            });
          },
        ).then((outcome) => {
          if (outcome.kind !== "done") resolve(outcome);
        });
      });
    },
    async unpack({ digest, kind, sizeBytes }, packedPath, artifactPath) {
      const packed = {
        ...{ digest, sizeBytes, filePath: packedPath },
        description: "published code",
      };
      const outcome = await inLane(unpacking, () =>
        perform(packed, { unpack: { kind, artifactPath } }),
      );
      return outcome.kind === "done" ? null : outcome;
    },
    async idle() {
      await Promise.all(jobs);
    },
    close() {
      closing.abort();
    },
  };

  function isClosed(): boolean {
    return closing.signal.aborted;
  }

  function laneOf(module: ModuleFile, quick: boolean): Lane {
    if (module.sizeBytes <= SMALL_MODULE_BYTES) return small;
    return quick ? quickly : large;
  }

  /** Resolves as soon as the work has its outcome; the lane is free, and `onEnd` called, when it has ended. */
  async function inLane(
    lane: Lane,
    work: () => CompilerRun | Promise<CompilerRun>,
    onEnd?: (done: CompileDone, snapshot: SnapshotOutcome) => void,
  ): Promise<CompilerOutcome> {
    if (lane.pendingCount >= MAX_QUEUED) {
      return unavailable("too many modules are waiting to be compiled");
    }
    return await new Promise((resolve) => {
      const job = lane(async () => {
        if (isClosed()) {
          resolve(unavailable("the runtime is shutting down"));
          return;
        }
        const run = await work();
        const outcome = await run.outcome;
        resolve(outcome);
        const snapshot = await run.snapshot;
        if (outcome.kind === "done" && !isClosed()) onEnd?.(outcome, snapshot);
      }).finally(() => jobs.delete(job));
      jobs.add(job);
    });
  }

  /** Runs in the lane, so that a compile that waited finds the entries of the one before it. */
  async function compileIncrementally(
    module: ModuleFile,
    task: CompileTask,
    cache: IncrementalCompile,
    logFields: LogFields | undefined,
  ): Promise<CompilerRun> {
    const incremental = await cache.begin();
    const run = compileLogged(module, { ...task, incremental }, logFields);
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
    const run = perform(module, { compile: task });
    const outcome = run.outcome.then((ended) => {
      clearInterval(progress);
      metrics.compileEnded(elapsedMs() / 1000);
      if (ended.kind === "done") {
        const counts = ended.incremental && {
          incrementalHits: ended.incremental.hits,
          incrementalMisses: ended.incremental.misses,
        };
        logger.info({ ...fieldsNow(), ...counts }, "compiled");
      } else {
        logger.warn({ ...fieldsNow(), failure: ended }, "compile failed");
      }
      return ended;
    });
    return { ...run, outcome };
  }

  function perform(module: ModuleFile, task: CompilerJob["task"]): CompilerRun {
    const mebibytes = Math.ceil(module.sizeBytes / MEBIBYTE);
    const job = {
      task,
      modulePath: module.filePath,
      digest: module.digest,
      sizeBytes: module.sizeBytes,
      stackLimitBytes: options.stackLimitBytes,
      cpuLimitSeconds: BASE_CPU_SECONDS + CPU_SECONDS_PER_MEBIBYTE * mebibytes,
      addressSpaceBytes:
        BASE_ADDRESS_SPACE_BYTES + ADDRESS_SPACE_PER_BYTE * module.sizeBytes,
      threads: Math.min(MAX_THREADS, availableParallelism()),
    };
    return runCompiler(job, closing.signal);
  }
}

type Lane = ReturnType<typeof pLimit>;
type CompileDone = Extract<CompilerOutcome, { kind: "done" }>;

function unavailable(text: string): CompileFailure {
  return { kind: "unavailable", text };
}
