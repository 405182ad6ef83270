/** Starts compiler processes with their limits, and logs compiles. */
import { availableParallelism } from "node:os";

import { includesPlatform, PLATFORM_DEMAND } from "../../common/demand.js";
import type {
  Clock,
  Demand,
  LogFields,
  Logger,
  Metrics,
  ModuleFile,
} from "../../common/ports.js";
import type { JobControl } from "./compile-jobs.js";
import { compileMemoryBytes } from "./compile-memory.js";
import {
  type CompilerJob,
  type CompilerRun,
  type CompileTask,
  runCompiler,
} from "./compiler-process.js";
import type { IncrementalCompile } from "./incremental-cache.js";
import { NO_ALLOWANCE } from "./large-functions.js";
import { withThreadFallback } from "./thread-fallback.js";

const MEBIBYTE = 1024 * 1024;
const BASE_CPU_SECONDS = 20;
/**
 * The limit only stops hostile modules, and CPU time can double on an overloaded node. On a 2 GHz Xeon,
 * the templates take up to 2.6 s per MiB, so this leaves a fivefold margin.
 */
const CPU_SECONDS_PER_MEBIBYTE = 15;
/** A huge function takes 15 s per MiB. */
const CPU_SECONDS_PER_FUNCTION_MEBIBYTE = 60;
/** Each thread's stack and heap count against the address-space limit. */
const MAX_THREADS = 4;
const PROGRESS_INTERVAL_MS = 5_000;

export interface LaunchExtras {
  /** The tenants that need the compile. Defaults to the platform. */
  readonly demand?: Demand | undefined;
  readonly incremental?: IncrementalCompile | undefined;
  /** Log fields of the request that started the compile. */
  readonly logFields?: LogFields;
}

export interface Launcher {
  /** @param stdin see {@link runCompiler} */
  start(
    module: ModuleFile,
    task: CompilerJob["task"],
    control: JobControl,
    stdin?: number,
  ): CompilerRun;
  /**
   * Reads the incremental cache only now that the job has left its queue, so that a compile finds
   * the entries that the previous one wrote.
   */
  compile(
    module: ModuleFile,
    task: CompileTask,
    control: JobControl,
    extras?: LaunchExtras,
  ): Promise<CompilerRun>;
}

export function createLauncher(
  stackLimitBytes: number,
  isClosed: () => boolean,
  clock: Clock,
  logger: Logger,
  metrics: Pick<Metrics, "compileEnded">,
): Launcher {
  const runCompile = withThreadFallback();

  function jobFor(
    module: ModuleFile,
    control: JobControl,
  ): Omit<CompilerJob, "task"> {
    const { allowance = NO_ALLOWANCE, memoryBytes } = control;
    const mebibytes = Math.ceil(module.sizeBytes / MEBIBYTE);
    const extraSeconds = Math.ceil(
      (CPU_SECONDS_PER_FUNCTION_MEBIBYTE * allowance.functionBytes) / MEBIBYTE,
    );
    const maxThreads = allowance.isSingleThreaded ? 1 : MAX_THREADS;
    return {
      modulePath: module.filePath,
      digest: module.digest,
      sizeBytes: module.sizeBytes,
      stackLimitBytes,
      cpuLimitSeconds:
        BASE_CPU_SECONDS + CPU_SECONDS_PER_MEBIBYTE * mebibytes + extraSeconds,
      addressSpaceBytes: compileMemoryBytes(module.sizeBytes, false, allowance),
      memoryBytes,
      threads: Math.min(maxThreads, availableParallelism()),
    };
  }

  return {
    start: (module, task, control, stdin) =>
      runCompiler({ task, ...jobFor(module, control) }, control.signal, stdin),
    async compile(module, task, control, extras = {}) {
      const cache = extras.incremental;
      const compile = cache
        ? { ...task, incremental: await cache.begin() }
        : task;
      const startedMs = clock.monotonicMs();
      const elapsedMs = () => clock.monotonicMs() - startedMs;
      const currentFields = () => ({
        ...extras.logFields,
        digest: module.digest,
        sizeBytes: module.sizeBytes,
        kind: task.kind,
        compiler: task.quick ? "winch" : "cranelift",
        elapsedMs: Math.round(elapsedMs()),
      });
      const progress = setInterval(() => {
        logger.info(currentFields(), "still compiling");
      }, PROGRESS_INTERVAL_MS);
      const run = runCompile(
        { task: { compile }, ...jobFor(module, control) },
        control.signal,
        !includesPlatform(extras.demand ?? PLATFORM_DEMAND),
      );
      const outcome = run.outcome.then(async (ended) => {
        clearInterval(progress);
        metrics.compileEnded(elapsedMs() / 1000);
        if (ended.kind === "done") {
          const counts = ended.incremental && {
            incrementalHits: ended.incremental.hits,
            incrementalMisses: ended.incremental.misses,
          };
          logger.info({ ...currentFields(), ...counts }, "compiled");
        } else if (!control.signal.aborted || isClosed()) {
          logger.warn({ ...currentFields(), failure: ended }, "compile failed");
        }
        await cache?.end(ended);
        return ended;
      });
      return { ...run, outcome };
    },
  };
}
