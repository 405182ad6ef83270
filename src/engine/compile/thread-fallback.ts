/**
 * Each compiler thread holds one function in memory, so a compile needs more memory on more cores.
 * Its limits are the same everywhere. Only a failure with one thread is therefore final.
 */
import { rm } from "node:fs/promises";

import { LRUCache } from "lru-cache";

import { entryLimit } from "../../util/lru.js";
import {
  type CompilerJob,
  type CompilerRun,
  type CompileTask,
  mayDependOnThreads,
  runCompiler,
} from "./compiler-process.js";

const MAX_REMEMBERED_JOBS = 1_000;

/** @param sharesCpuLimit whether both attempts together get the job's CPU time */
export type RunCompile = (
  job: CompilerJob & { readonly task: { readonly compile: CompileTask } },
  signal: AbortSignal,
  sharesCpuLimit: boolean,
) => CompilerRun;

/** Returns a function that runs a compile, and repeats it with one thread if that may help. */
export function withThreadFallback(): RunCompile {
  /** A module that never fits is compiled twice only the first time. */
  const needsOneThread = new LRUCache<string, true>(
    entryLimit(MAX_REMEMBERED_JOBS),
  );

  async function lastAttempt(
    ...[job, signal, sharesCpuLimit]: Parameters<RunCompile>
  ): Promise<CompilerRun> {
    const { artifactPath, incremental, quick } = job.task.compile;
    const key = [
      job.digest,
      quick,
      job.addressSpaceBytes,
      job.memoryBytes,
    ].join();
    const threads = needsOneThread.has(key) ? 1 : job.threads;
    const first = runCompiler({ ...job, threads }, signal);
    if (threads === 1 || !mayDependOnThreads(await first.outcome)) return first;
    needsOneThread.set(key, true);

    const usedSeconds = await first.cpuSeconds;
    const cpuLimitSeconds =
      job.cpuLimitSeconds - (sharesCpuLimit ? usedSeconds : 0);
    if (cpuLimitSeconds <= 0) return first;
    for (const path of [artifactPath, incremental?.outputPath])
      if (path !== undefined)
        await rm(path, { force: true }).catch(() => undefined);
    const second = runCompiler({ ...job, threads: 1, cpuLimitSeconds }, signal);
    // The reduced limit varies, so it must not appear in the error message.
    const { kind } = await second.outcome;
    return sharesCpuLimit && kind === "exhausted" ? first : second;
  }

  return (...args) => {
    const run = lastAttempt(...args);
    return {
      outcome: run.then(({ outcome }) => outcome),
      snapshot: run.then(({ snapshot }) => snapshot),
    };
  };
}
