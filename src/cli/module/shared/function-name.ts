import { InvalidArgumentError, Option } from "commander";

import { isName, NAME_RULE } from "../../crossplane/xr/identity.js";

/** The `functionRef.name` of the steps that a command writes. */
export function functionNameOption(description: string): Option {
  return new Option("--function-name <name>", description)
    .argParser(readFunctionName)
    .default("function-wasm");
}

function readFunctionName(text: string): string {
  if (isName(text)) return text;
  throw new InvalidArgumentError(`expected ${NAME_RULE}`);
}
