import { readFileSync } from "node:fs";

import { Command, CommanderError } from "commander";

import { refuseUnknownCommands } from "./unknown-command.js";
import { addCommands } from "./commands.js";
import { describeProgram } from "./outline.js";
import { ConfigError } from "../config/config.js";
import { errnoOf, errorText, WasmFunctionError } from "../common/errors.js";
import { createHangUps } from "./sighup.js";
import { packageRoot } from "../util/package-root.js";
import type { Clock } from "../common/ports.js";

const clock: Clock = {
  nowMs: () => Date.now(),
  monotonicMs: () => performance.now(),
};

// What cannot be said is no reason to end.
process.stderr.on("error", () => undefined);

const hangUps = createHangUps();

const program = describeProgram(new Command("function-wasm"))
  .version(readVersion())
  .exitOverride();
// Output that nobody gets must not pass for success; a reader may have seen enough, as `head` has.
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
  await addCommands(program, process.argv.slice(2), start);
  refuseUnknownCommands(program);
  await program.parseAsync();
} catch (thrown) {
  // The engine may have started already; nothing else would end the process.
  process.exit(refuseToStart(thrown));
}

function refuseToStart(thrown: unknown): number {
  // Commander has already said what it has to say; help and version are no failures.
  if (thrown instanceof CommanderError) return thrown.exitCode === 0 ? 0 : 2;
  process.stderr.write(`function-wasm: ${reasonOf(thrown)}\n`);
  return thrown instanceof ConfigError ? 2 : 1;
}

function reasonOf(thrown: unknown): string {
  if (thrown instanceof WasmFunctionError || !(thrown instanceof Error))
    return errorText(thrown);
  // Whatever comes last gets no descriptor, or no thread.
  return ["EMFILE", "ENFILE", "EAGAIN"].includes(errnoOf(thrown))
    ? `cannot start the sandbox: ${errorText(thrown)}`
    : (thrown.stack ?? thrown.message);
}

function readVersion(): string {
  const file = new URL("package.json", packageRoot);
  const manifest = JSON.parse(readFileSync(file, "utf8")) as {
    version: string;
  };
  return manifest.version;
}
