/** Runs the built CLI, and other programs, in child processes. */
import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { root } from "../committed-files.js";

export const PROGRAM = join(root, "dist/main.js");
/** The built CLI, for a shell command. */
export const CLI = `node "${PROGRAM}"`;

export interface CommandOptions {
  readonly cwd?: string;
  /** The variables besides PATH. The user's own could configure the program, so none is inherited. */
  readonly env?: NodeJS.ProcessEnv;
  readonly stdin?: string;
}

export interface CommandResult {
  /** Null if a signal ended the process. */
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

export interface RunningCommand {
  readonly child: ChildProcessWithoutNullStreams;
  /** The output so far. */
  readonly output: { stdout: string; stderr: string };
  readonly ended: Promise<CommandResult>;
}

export function startCommand(
  [command = "", ...args]: readonly string[],
  { cwd, env, stdin }: CommandOptions = {},
): RunningCommand {
  const child = spawn(command, args, {
    cwd,
    env: { PATH: process.env["PATH"], ...env },
  });
  const output = { stdout: "", stderr: "" };
  for (const name of ["stdout", "stderr"] as const)
    child[name].setEncoding("utf8").on("data", (text: string) => {
      output[name] += text;
    });
  // The process may exit without reading its input.
  child.stdin.on("error", () => undefined).end(stdin);
  const ended = once(child, "close").then(() => ({
    code: child.exitCode,
    stdout: output.stdout,
    stderr: withoutTimings(output.stderr),
  }));
  return { child, output, ended };
}

export function runCommand(
  argv: readonly string[],
  options?: CommandOptions,
): Promise<CommandResult> {
  return startCommand(argv, options).ended;
}

export function startCli(
  args: readonly string[],
  options?: CommandOptions,
): RunningCommand {
  return startCommand([process.execPath, PROGRAM, ...args], options);
}

export function runCli(
  args: readonly string[],
  options?: CommandOptions,
): Promise<CommandResult> {
  return startCli(args, options).ended;
}

export function moduleRun(
  args: readonly string[],
  env: NodeJS.ProcessEnv,
): Promise<CommandResult> {
  return runCli(["module", "run", ...args], { env });
}

/** Runs a shell command with the user's variables, which toolchains need. `output` has stdout and stderr. */
export async function shell(
  command: string,
  cwd: string,
  env: NodeJS.ProcessEnv = {},
): Promise<{ code: number | null; output: string }> {
  // Bash would read ~/.bashrc, because Node's pipes are sockets.
  const argv = ["bash", "--norc", "-c", `exec 2>&1 </dev/null; ${command}`];
  const { code, stdout } = await runCommand(argv, {
    cwd,
    env: { ...process.env, ...env },
  });
  return { code, output: withoutTimings(stdout) };
}

/** Installs the built CLI as `<dir>/bin/function-wasm`, for the commands of the manual. */
export function installCli(dir: string): void {
  mkdirSync(join(dir, "bin"), { recursive: true });
  writeFileSync(
    join(dir, "bin/function-wasm"),
    `#!/bin/sh\nexec '${process.execPath}' '${PROGRAM}' "$@"\n`,
    { mode: 0o755 },
  );
}

/** Removes the CLI's progress and usage lines, which depend on the machine's load. */
export function withoutTimings(stderr: string): string {
  return stderr.replaceAll(/^[a-z ]+: (?:running for \d+ s|used): .*\n/gmu, "");
}
