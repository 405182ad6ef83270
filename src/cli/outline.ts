import { Option, type Command } from "commander";

import { addFlags } from "../config/config.js";
import { addUnsupportedFlags } from "../config/unsupported-flags.js";

/** What each command is for. */
const purposes = {
  serve:
    "serve composition functions over gRPC; the default, when no command is given",
  render:
    "print what Crossplane would make of a composite resource or an Operation, without cluster or Docker",
  validate:
    "check the Inputs in Compositions, or Inputs by themselves, as the server would, without cluster",
  pin: "pin the modules in Compositions: write the current digest of each tag",
  module: "make, run, compare, publish, pull and inspect modules",
  manifest:
    "check, sign and decide signed module manifests, which say that a module may be here. What a module requires is in a document of its own, wasmfn.yaml: see `module inspect`",
} as const;

/** Adds a command that takes and does nothing yet. */
export function declare(
  program: Command,
  name: keyof typeof purposes,
): Command {
  return program
    .command(name, { isDefault: name === "serve" })
    .description(purposes[name]);
}

/** Adds `serve` with its flags. */
export function declareServe(program: Command): Command {
  return addUnsupportedFlags(addFlags(declare(program, "serve")));
}

/** Adds every command as the general help shows it: what they need to run takes long to load. */
export function outline(program: Command): void {
  const serve = declareServe(program);
  const some = new Option("--some").hideHelp();
  declare(program, "render")
    .arguments("<xr> <composition> [functions]")
    .addOption(some);
  declare(program, "validate").arguments("[files...]").addOption(some);
  declare(program, "pin").arguments("<files...>").addOption(some);
  declare(program, "module");
  declare(program, "manifest");
  program.addHelpText("after", () => `\n${serve.helpInformation()}`);
}
