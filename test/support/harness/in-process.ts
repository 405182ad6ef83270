import { expect } from "vitest";
import type { Command } from "commander";
import pLimit from "p-limit";

import { addModuleCommand } from "../../../src/cli/module.js";
import { addPinCommand } from "../../../src/cli/pin.js";
import { createHost } from "../../../src/cli/process.js";
import { addRenderCommand } from "../../../src/cli/render.js";
import { addValidateCommand } from "../../../src/cli/validate.js";
import { createTestPolicyEngine } from "../policy-engine.js";
import { SHARED_CACHE } from "../shared-cache.js";
import { project, useWorkspace } from "./workspace.js";
import {
  type CommandOptions,
  type CommandResult,
  withoutTimings,
} from "./command.js";
import { runCommander } from "./commander.js";

/** Commands share the process's working directory, output streams and exit code. */
const oneAtATime = pLimit(1);

/** Commands share Cedar's threads, which are slow to start. A decision depends only on its inputs. */
const policies = {
  ...createTestPolicyEngine(),
  close: () => Promise.resolve(),
};

/** Like `runCli`, with the real engine, but without the startup time of a process. */
export function runInProcess(
  args: readonly string[],
  { cwd = ".", env, stdin }: CommandOptions = {},
): Promise<CommandResult> {
  const add = (program: Command) =>
    addCommands(program, { PATH: process.env["PATH"], ...env });
  return oneAtATime(async () => {
    const previous = process.cwd();
    process.chdir(cwd);
    try {
      const result = await runCommander(add, args, stdin);
      return { ...result, stderr: withoutTimings(result.stderr) };
    } finally {
      process.chdir(previous);
    }
  });
}

/** A project whose `run` takes the arguments of the CLI, and runs it in this process. */
export function inProcessProject(files: Record<string, unknown>) {
  const { dir, write } = project(files);
  async function expectExit(args: string, want = 0) {
    const result = await runInProcess(splitArguments(args), {
      cwd: dir,
      env: SHARED_CACHE,
    });
    expect(result.code, result.stdout + result.stderr).toBe(want);
    return result;
  }
  return {
    dir,
    write,
    run: (args: string, want?: number) =>
      expectExit(args, want).then(({ stdout, stderr }) => stdout + stderr),
    stdoutOf: async (args: string) => (await expectExit(args)).stdout,
  };
}

/** A workspace whose `run` stays in this process. `sh` still starts the built program. */
export function useInProcessWorkspace() {
  const workspace = useWorkspace();
  const run = (args: string, env: NodeJS.ProcessEnv = {}, stdin = "") =>
    runInProcess(splitArguments(args), {
      cwd: workspace.at("."),
      env: { ...workspace.env(), ...env },
      stdin,
    });

  /** Runs `module compare`, and returns its lines with ` | ` between the columns. */
  async function compare(args: string) {
    const ended = await run(`module compare ${args}`);
    const lines = ended.stdout.trimEnd().split("\n");
    return {
      ...ended,
      lines: lines.map((line) => line.trim().replace(/ {4,}/u, " | ")),
    };
  }
  return { ...workspace, compare, run };
}

/** Splits at spaces, except within single quotes. */
function splitArguments(line: string): string[] {
  const words = line.match(/'[^']*'|\S+/gu) ?? [];
  return words.map((word) => word.replace(/^'(.*)'$/u, "$1"));
}

function addCommands(program: Command, env: NodeJS.ProcessEnv): void {
  const host = {
    ...createHost({
      env,
      clock: { nowMs: () => Date.now(), monotonicMs: () => performance.now() },
      hangUps: { onReload: () => undefined, onTerminalClosed: () => undefined },
    }),
    createPolicyEngine: () => policies,
  };
  addRenderCommand(program, {
    ...host,
    openLocalHost: () => Promise.resolve(host),
  });
  addValidateCommand(program, host);
  addPinCommand(program, host);
  addModuleCommand(program, host);
}
