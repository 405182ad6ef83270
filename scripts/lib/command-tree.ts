import { Command } from "commander";

import { addAllCommands } from "../../src/cli/commands.js";
import { HELP_WIDTH } from "../../src/cli/help-format.js";
import { describeProgram } from "../../src/cli/outline.js";

/** Every command of the CLI in help order, starting with the root. None is run. */
export async function loadCommands(): Promise<Command[]> {
  const program = describeProgram(new Command("function-wasm"));
  await addAllCommands(program, {
    env: {},
    clock: { nowMs: () => Date.now(), monotonicMs: () => performance.now() },
    hangUps: {
      onReload: () => () => undefined,
      onTerminalClosed: () => undefined,
    },
  });
  return withDescendants(program);
}

function withDescendants(command: Command): Command[] {
  return [command, ...command.commands.flatMap(withDescendants)];
}

/** The words after `function-wasm`, such as `module push`; empty for the root. */
export function pathOf(command: Command): string {
  if (command.parent === null) return "";
  return `${pathOf(command.parent)} ${command.name()}`.trim();
}

/** The output of `--help` when piped. */
export function helpOf(command: Command): string {
  let text = "";
  command
    .configureOutput({
      writeOut: (part: string) => (text += part),
      getOutHelpWidth: () => HELP_WIDTH,
    })
    .outputHelp();
  return text;
}
