import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { vi } from "vitest";

import { bundled } from "../../support/bundled.js";

/** A program running in a child process. */
export interface RunningProgram {
  readonly pid: number;
  /** Sends SIGKILL and resolves when the process has exited. */
  readonly kill: () => Promise<void>;
}

/** A program suspended before a file system step; see disk-steps.ts. */
export interface StoppedProgram extends RunningProgram {
  /** Resumes the program and resolves with its parsed JSON output. */
  readonly resume: () => Promise<unknown>;
}

const STOP_TIMEOUT_MS = 25_000;
const running = new Set<ChildProcess>();

/** Starts a TypeScript program with `job`, as JSON, as its only argument. */
export function startProgram(program: string, job: object): RunningProgram {
  const { pid, kill } = start(program, job);
  return { pid, kill };
}

/** Runs a program to completion and returns its parsed JSON output. */
export async function runProgram(
  program: string,
  job: object,
): Promise<unknown> {
  return start(program, job).output();
}

/** Starts a program and resolves once it has suspended itself. */
export async function runUntilStopped(
  program: string,
  job: object,
): Promise<StoppedProgram> {
  const { child, pid, kill, output } = start(program, job);
  const stopped = await vi.waitUntil(
    () => ["T", "Z", "X"].find((state) => state === stateOf(pid)),
    { timeout: STOP_TIMEOUT_MS, interval: 5 },
  );
  if (stopped !== "T")
    throw new Error(`it did not stop: ${JSON.stringify(await output())}`);
  return {
    pid,
    kill,
    resume: () => {
      child.kill("SIGCONT");
      return output();
    },
  };
}

/** Kills the processes left by failed tests, because a suspended process never exits. */
export function killPrograms(): void {
  for (const child of running) child.kill("SIGKILL");
}

/** The process state from /proc: R, S, T (stopped), or Z or X (exited). */
export function stateOf(pid: number): string {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
    // The format is "pid (name) state …", and the name may contain spaces and parentheses.
    return stat.charAt(stat.lastIndexOf(")") + 2);
  } catch {
    return "X";
  }
}

function start(program: string, job: object) {
  const given = [bundled(program), JSON.stringify(job)];
  const child = spawn(process.execPath, given, {
    stdio: ["ignore", "pipe", "inherit"],
    env: { PATH: process.env["PATH"] },
  });
  running.add(child);
  let printed = "";
  child.stdout.setEncoding("utf8").on("data", (text: string) => {
    printed += text;
  });
  // Wait for "close", because output may still be unread at "exit".
  const ended = once(child, "close").finally(() => running.delete(child));
  return {
    child,
    pid: child.pid ?? 0,
    kill: async () => {
      child.kill("SIGKILL");
      await ended;
    },
    output: async (): Promise<unknown> => {
      const how = await ended;
      if (child.exitCode !== 0) throw new Error(`it ended with ${how.join()}`);
      return JSON.parse(printed);
    },
  };
}
