import { Command, CommanderError } from "commander";

import {
  addFlags,
  ConfigError,
  configFrom,
  type Environment,
} from "../../src/config/config.js";

/** Parses a command line and an environment into the configuration of `serve`. */
export function compileConfig(argv: readonly string[], env: Environment) {
  const command = addFlags(new Command())
    .exitOverride()
    .configureOutput({ writeErr: () => undefined });
  try {
    command.parse(argv, { from: "user" });
  } catch (thrown) {
    if (!(thrown instanceof CommanderError)) throw thrown;
    const message = thrown.message.replace(/^error: /, "");
    throw new ConfigError("flag-invalid", message, { cause: thrown });
  }
  return configFrom(command, env);
}
