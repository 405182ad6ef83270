import { fileURLToPath } from "node:url";

import { Option, type Command } from "commander";

import { packageRoot } from "../util/package-root.js";
import { formatHelp } from "./help-format.js";

/** The summary appears in the command list, the description in the command's own help. */
const purposes = {
  serve: {
    summary:
      "serve composition functions over gRPC; the default, when no command is given",
    description:
      "Serve composition functions over gRPC. Requires --tls-certs-dir or --insecure. A flag takes precedence over its environment variable.",
  },
  render: {
    summary: "run a pipeline locally and print the resulting resources",
    description:
      "Run the pipeline of a Composition or Operation and print the resources that Crossplane would apply. Modules need no cluster or Docker.",
  },
  validate: {
    summary: "check Inputs as the server would, without a cluster",
    description:
      "Check the Inputs in Compositions and Operations, or standalone Inputs, as the server would. Reports every validation error with its line. Needs no cluster.",
  },
  pin: {
    summary: "pin module tags in Compositions to their current digests",
    description:
      "Resolve the module tags in Compositions and write their current digests to the files.",
  },
  module: {
    summary: "create, build, run, compare, publish and inspect modules",
    description:
      "Create, build, run, compare, publish, pull and inspect modules.",
  },
  manifest: {
    summary: "validate, sign and verify signed module manifests",
    description:
      "Validate, sign and verify signed module manifests, which authorize modules to run on a host. For a module's own manifest, wasmfn.yaml, see `module inspect`.",
  },
} as const;

const HELP = `
Run "function-wasm <command> --help" for the options of a command.
Flags without a command are passed to serve: see "function-wasm serve --help".

Messages cite pages of the manual as docs/<page>.md. Its index is:
  ${fileURLToPath(new URL("docs/README.md", packageRoot))}

Examples:
  function-wasm module init my-function --lang typescript --minimal
  function-wasm module build my-function
  function-wasm render xr.yaml composition.yaml --module-dir out
  function-wasm validate compositions/`;

/** Sets the description and help layout of the root command. */
export function describeProgram(program: Command): Command {
  return formatHelp(program)
    .description(
      "A Crossplane composition function that runs WebAssembly modules.",
    )
    .addHelpText("after", HELP);
}

/** Adds a command without arguments, options or action. */
export function declare(
  program: Command,
  name: keyof typeof purposes,
): Command {
  const { summary, description } = purposes[name];
  return program
    .command(name, { isDefault: name === "serve" })
    .summary(summary)
    .description(description);
}

/** Adds placeholders for the top-level help, because the real commands are slow to load. */
export function addPlaceholderCommands(program: Command): void {
  // The hidden option makes the command list show "[options]".
  for (const name of ["serve", "render", "validate", "pin"] as const)
    declare(program, name).addOption(new Option("--some").hideHelp());
  declare(program, "module");
  declare(program, "manifest");
}
