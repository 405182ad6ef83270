import { Command } from "commander";

import { readSettings, type Settings } from "../../src/runtime/settings.js";
import { addFlags, type Environment } from "../../src/config/config.js";

/** Parses a command line and environment into settings, as `serve` does. */
export function settingsOf(
  argv: readonly string[],
  env: Environment = {},
): Settings {
  const command = addFlags(new Command()).exitOverride();
  command.parse(argv, { from: "user" });
  return readSettings(command, env);
}
