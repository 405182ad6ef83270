import { Option, type Command } from "commander";

import { ConfigError, type Environment } from "./config.js";

/** A flag of another function-wasm implementation for a feature that this one lacks. */
export interface UnsupportedFlag {
  readonly name: string;
  /** `null` = no environment variable. */
  readonly env: string | null;
  /** The only accepted value, which turns the feature off; `null` = every value is refused. */
  readonly off: string | null;
  /** Follows "not supported: " in the error message. */
  readonly why: string;
}

/**
 * These flags may appear in configurations written for another implementation. They are refused
 * instead of ignored, because an operator who sets one relies on its feature.
 */
// prettier-ignore
export const unsupportedFlags: readonly UnsupportedFlag[] = [
  { name: "cosign-trust-instance", env: "COSIGN_TRUST_INSTANCE", off: null, why: "the runtime does not download a trusted root: pass a file with --cosign-trusted-root" },
  { name: "cosign-tuf-refresh", env: "COSIGN_TUF_REFRESH", off: null, why: "the runtime does not download a trusted root: pass a file with --cosign-trusted-root, which is reloaded on change" },
  { name: "module-compile-timeout", env: "MODULE_COMPILE_TIMEOUT", off: null, why: "a compile's CPU time limit is derived from the module's size, which --max-module-size limits" },
  { name: "module-size-limit", env: "MODULE_SIZE_LIMIT", off: null, why: "use --max-module-size (MAX_MODULE_SIZE)" },
  { name: "network", env: null, off: "tcp", why: "gRPC is served over TCP only: omit the flag or use --network=tcp, and set the listen address with --address" },
  { name: "profile-guests", env: null, off: null, why: "modules are not profiled" },
];

/** Declares the unsupported flags as hidden options, so that they get a specific error. */
export function addUnsupportedFlags(command: Command): Command {
  for (const { name } of unsupportedFlags) command.addOption(optionOf(name));
  return command;
}

/**
 * Refuses any unsupported flag that is set on the command line or in the environment.
 * @throws ConfigError flag-invalid
 */
export function refuseUnsupportedFlags(
  command: Command,
  env: Environment,
): void {
  for (const { name, env: variable, off, why } of unsupportedFlags) {
    const given: unknown = command.getOptionValue(
      optionOf(name).attributeName(),
    );
    const value = given ?? textOf(variable, env);
    if (value === undefined || value === off) continue;
    const origin = given === undefined ? ` (${variable ?? ""})` : "";
    throw refusal(`--${name}${origin}`, why);
  }
}

function textOf(variable: string | null, env: Environment): string | undefined {
  const text = variable === null ? undefined : env[variable];
  return text === "" ? undefined : text;
}

function optionOf(name: string): Option {
  return new Option(`--${name} [value]`).hideHelp();
}

function refusal(flag: string, why: string): ConfigError {
  return new ConfigError("flag-invalid", `${flag}: not supported: ${why}`);
}
