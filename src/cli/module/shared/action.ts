import type { Command } from "commander";

import { addFlags } from "../../../config/config.js";
import { commandFlags } from "../../../config/flag-groups.js";
import { readSettings, type Settings } from "../../../runtime/settings.js";
import { type Print, withExitCode } from "../../common/exit-code.js";
import type { ModuleHost } from "../../common/host.js";

/** The settings and dependencies of a running `module` command. */
export interface CommandContext {
  readonly config: Settings;
  readonly host: ModuleHost;
  readonly print: Print;
}

/**
 * Adds a command's shared flags, and an action that reads them and sets the exit code.
 * @param work also receives Commander's arguments and options
 */
export function addAction(
  command: Command,
  name: keyof typeof commandFlags,
  host: ModuleHost,
  work: (context: CommandContext, ...args: never[]) => Promise<void>,
): void {
  addFlags(command, commandFlags[name]).action(async (...args) => {
    process.exitCode = await withExitCode(name, (print) => {
      const config = readSettings(command, host.env);
      return work({ config, host, print }, ...(args as never[]));
    });
  });
}
