import { Command, CommanderError } from "commander";

import { captureWrites } from "../output/captured-writes.js";
import type { CommandResult } from "./command.js";

/** Runs a command line in this process, with the commands that `add` registers. */
export async function runCommander(
  add: (program: Command) => void,
  argv: readonly string[],
  stdin?: string,
): Promise<CommandResult> {
  const program = new Command("function-wasm").exitOverride();
  add(program);
  const { written, restore } = captureWrites(stdin);
  try {
    await program.parseAsync(argv, { from: "user" });
    return { code: process.exitCode ?? 0, ...written };
  } catch (thrown) {
    if (!(thrown instanceof CommanderError)) throw thrown;
    return { code: thrown.exitCode === 0 ? 0 : 2, ...written };
  } finally {
    process.exitCode = undefined;
    restore();
  }
}
