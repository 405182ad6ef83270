import { spawn } from "node:child_process";
import { once } from "node:events";
import { realpath } from "node:fs/promises";
import { basename, dirname, isAbsolute, join } from "node:path";

import { errnoOf } from "../../../common/errors.js";
import type { Environment } from "../../../config/config.js";

/** The builders' exit code for a missing toolchain. */
const UNAVAILABLE = 69;
const MAX_CAUSE_CHARS = 4_000;
const MAX_CAUSE_LINES = 12;
const SIGNALS = ["SIGHUP", "SIGINT", "SIGTERM"] as const;

/** A builder has failed, and has printed why. The message is the end of that output. */
export class BuilderFailure extends Error {
  readonly exitCode: 1 | 2;

  constructor(stderr: string, status: number | null) {
    super(stderr.trim().split("\n").slice(-MAX_CAUSE_LINES).join("\n"));
    this.exitCode = status === UNAVAILABLE ? 2 : 1;
  }
}

export interface BuilderOptions {
  readonly cwd: string;
  readonly env: Environment;
  /** The error message if the program is not installed. */
  readonly ifMissing?: string;
}

/**
 * Runs a program, forwards its stderr, and returns its stdout.
 * @throws BuilderFailure; Error if it cannot start, is killed, or fails without a message
 */
export async function runBuilder(
  [program = "", ...args]: readonly string[],
  { cwd, env, ifMissing }: BuilderOptions,
): Promise<string> {
  const child = spawn(program, args, {
    cwd,
    // Go takes its working directory from PWD, where a symbolic link would hide the overlay.
    env: { ...env, PWD: cwd, GOWORK: await workspaceFile(env, cwd) },
    stdio: ["ignore", "pipe", "pipe"],
  });
  let stdout = "";
  let stderr = "";
  child.stdout.setEncoding("utf8").on("data", (text: string) => {
    stdout += text;
  });
  child.stderr.setEncoding("utf8").on("data", (text: string) => {
    process.stderr.write(text);
    stderr = (stderr + text).slice(-MAX_CAUSE_CHARS);
  });
  // A builder must not outlive the lock on its output.
  const onSignal = (signal: NodeJS.Signals): void => {
    child.kill(signal);
    process.kill(process.pid, signal);
  };
  for (const signal of SIGNALS) process.once(signal, onSignal);
  try {
    await once(child, "close");
  } catch (cause) {
    if (errnoOf(cause) !== "ENOENT" || ifMissing === undefined) throw cause;
    throw new Error(ifMissing, { cause });
  } finally {
    for (const signal of SIGNALS) process.off(signal, onSignal);
  }

  const { exitCode, signalCode } = child;
  if (exitCode === 0) return stdout;
  if (signalCode !== null)
    throw new Error(
      `the build was killed by ${signalCode}: check that the machine has enough memory`,
    );
  // Some tools, such as tsc, print their errors to stdout.
  process.stderr.write(stdout);
  const output = (stderr + stdout).trim();
  if (output === "") throw new Error(`${program} exited with ${exitCode}`);
  throw new BuilderFailure(output, exitCode);
}

/** Go compares paths as text, so GOWORK must have no symbolic link if the working directory has none. */
async function workspaceFile(
  { GOWORK: file }: Environment,
  cwd: string,
): Promise<string | undefined> {
  if (file === undefined || !isAbsolute(file)) return file;
  if ((await realpath(cwd)) !== cwd) return file;
  // Go reports a missing directory.
  const directory = await realpath(dirname(file)).catch(() => dirname(file));
  return join(directory, basename(file));
}
