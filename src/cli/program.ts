import { Command, CommanderError } from "commander";

import { refuseUnknownCommands } from "./unknown-command.js";
import { addCommands } from "./commands.js";
import { describeProgram } from "./outline.js";
import { ConfigError } from "../config/config.js";
import { errnoOf, errorText, WasmFunctionError } from "../common/errors.js";
import { createSighupHandlers } from "./sighup.js";
import { buildInfo } from "../util/build-info.js";
import type { Clock } from "../common/ports.js";

const clock: Clock = {
  nowMs: () => Date.now(),
  monotonicMs: () => performance.now(),
};

// A failed write to stderr must not crash the process.
process.stderr.on("error", () => undefined);

const argv = process.argv.slice(2);
const hangUps = createSighupHandlers();

const program = describeProgram(new Command("function-wasm"))
  .version(`${buildInfo.version} (commit ${buildInfo.commit})`)
  .exitOverride();
// The process must not exit with 0 if output was lost. EPIPE prints no error, because a reader such
// as `head` may close the pipe early.
let isOutputLost = false;
process.stdout.on("error", (error: NodeJS.ErrnoException) => {
  if (isOutputLost) return;
  isOutputLost = true;
  if (error.code !== "EPIPE")
    process.stderr.write(`function-wasm: ${errorText(error)}\n`);
  process.on("exit", () => (process.exitCode = 2));
});

try {
  const start = { clock, env: process.env, hangUps };
  await addCommands(program, argv, start);
  refuseUnknownCommands(program);
  await program.parseAsync();
} catch (thrown) {
  // Exit explicitly: an engine that has already started would keep the process alive.
  process.exit(reportStartupFailure(thrown));
}

function reportStartupFailure(thrown: unknown): number {
  // Commander has already printed its message. Help and version are not failures.
  if (thrown instanceof CommanderError) return thrown.exitCode === 0 ? 0 : 2;
  const isUsageError = thrown instanceof ConfigError;
  // A newcomer who types only the program's name does not know that it runs `serve`.
  const hint =
    isUsageError && argv.length === 0 ? '; see "function-wasm --help"' : "";
  process.stderr.write(`function-wasm: ${reasonOf(thrown)}${hint}\n`);
  return isUsageError ? 2 : 1;
}

function reasonOf(thrown: unknown): string {
  if (thrown instanceof WasmFunctionError || !(thrown instanceof Error))
    return errorText(thrown);
  // The process ran out of file descriptors or threads, which can surface in any component.
  return ["EMFILE", "ENFILE", "EAGAIN"].includes(errnoOf(thrown))
    ? `cannot start the sandbox: ${errorText(thrown)}`
    : (thrown.stack ?? thrown.message);
}
