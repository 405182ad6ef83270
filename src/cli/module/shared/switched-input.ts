/** The edit that switches a step to a module. `module compare` makes it in memory, and `module push` in files. */
import type { JsonObject } from "@bufbuild/protobuf";

import type { ModuleManifest } from "../../../admission/index.js";
import { listed, quoted } from "../../../common/errors.js";
import { envFields } from "../../common/env-option.js";
import type { FoundModule } from "../../common/find-module.js";
import type { Pair } from "../../common/options.js";
import { isWasmInput } from "../../files/objects/steps.js";
import type { Step } from "../../pipeline/composition.js";
import { convertedInput } from "../../pipeline/function-modules.js";
import { compositionPolicyFor } from "./composition-policy.js";

/**
 * @param input the function's own input, which becomes `config`
 * @param env the variables of `--env`
 */
export function switchedInput(
  input: JsonObject | null,
  module: Pick<FoundModule, "manifest" | "source">,
  env: readonly Pair[] = [],
): JsonObject {
  const literal = literalVariables(env, module.manifest);
  return {
    ...convertedInput(null, module),
    compositionPolicy: compositionPolicyFor(module.manifest),
    ...(literal.length > 0 && envFields(literal)),
    ...(input !== null && { config: input }),
  };
}

/** Omits the variables that the module gets from a credential. */
export function literalVariables(
  env: readonly Pair[],
  manifest: ModuleManifest | null,
): Pair[] {
  const secret = manifest?.requires.env.map(({ name }) => name) ?? [];
  return env.filter(([name]) => !secret.includes(name));
}

/** Lists the functions that can be switched, which never include function-wasm. */
export function unknownFunctionText(
  name: string,
  steps: readonly Pick<Step, "functionName" | "input">[],
): string {
  const names = steps
    .filter(({ input }) => !isWasmInput(input))
    .map(({ functionName }) => quoted(functionName));
  const expected = listed(names, 20) || "a Composition that calls it";
  return `no step calls the function ${quoted(name)}, expected ${expected}`;
}
