import { Command, CommanderError } from "commander";
import pLimit from "p-limit";

import { addModuleCommand } from "../../../src/cli/module.js";
import { addPinCommand } from "../../../src/cli/pin.js";
import { createHost } from "../../../src/cli/process.js";
import { addRenderCommand } from "../../../src/cli/render.js";
import { addValidateCommand } from "../../../src/cli/validate.js";
import { captureWrites } from "../output/captured-writes.js";
import { createTestPolicyEngine } from "../policy-engine.js";
import { SHARED_CACHE } from "../shared-cache.js";
import { useWorkspace } from "./workspace.js";

/** Commands share the process's working directory, output streams and exit code. */
const oneAtATime = pLimit(1);

/** Commands share Cedar's threads, which are slow to start. A decision depends only on its inputs. */
const policies = {
  ...createTestPolicyEngine(),
  close: () => Promise.resolve(),
};

/**
 * A workspace whose `run` executes a command in this process, with the real engine. That saves the
 * program's startup time. `sh` still starts the built program.
 */
export function useInProcessWorkspace() {
  const workspace = useWorkspace();
  const run = (args: string, env: NodeJS.ProcessEnv = {}, stdin = "") =>
    oneAtATime(() =>
      runCommand(splitArguments(args), workspace.at, env, stdin),
    );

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

async function runCommand(
  argv: string[],
  at: (name: string) => string,
  env: NodeJS.ProcessEnv,
  stdin: string,
) {
  const program = createProgram({
    PATH: process.env["PATH"],
    ...SHARED_CACHE,
    DOCKER_CONFIG: at("."),
    ...env,
  });
  const cwd = process.cwd();
  const { written, restore } = captureWrites(stdin);
  try {
    process.chdir(at("."));
    await program.parseAsync(argv, { from: "user" });
    return { code: process.exitCode ?? 0, ...written };
  } catch (thrown) {
    if (thrown instanceof CommanderError) return { code: 2, ...written };
    throw thrown;
  } finally {
    process.exitCode = undefined;
    process.chdir(cwd);
    restore();
  }
}

function createProgram(env: NodeJS.ProcessEnv): Command {
  const host = {
    ...createHost({
      env,
      clock: { nowMs: () => Date.now(), monotonicMs: () => performance.now() },
      hangUps: { onReload: () => undefined, onTerminalClosed: () => undefined },
    }),
    createPolicyEngine: () => policies,
  };
  const program = new Command("function-wasm").exitOverride();
  addRenderCommand(program, {
    ...host,
    openLocalHost: () => Promise.resolve(host),
  });
  addValidateCommand(program, host);
  addPinCommand(program, host);
  addModuleCommand(program, host);
  return program;
}
