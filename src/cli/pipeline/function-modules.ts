/** `--function-module` runs another function's steps with its converted module. */
import type { JsonObject } from "@bufbuild/protobuf";

import { ConfigError } from "../../config/config.js";
import { quoted } from "../../common/errors.js";
import type { Runtime } from "../../runtime/create.js";
import type { Settings } from "../../runtime/settings.js";
import { failureText } from "../common/error-text.js";
import { findModule, type FoundModule } from "../common/find-module.js";
import type { Pair } from "../common/options.js";
import type { Step } from "./composition.js";
import type { Route } from "./functions.js";

/** Modules keyed by the function name in `--function-module`. */
export type FunctionModules = ReadonlyMap<string, FoundModule>;

/** @throws ConfigError flag-invalid */
export async function findFunctionModules(
  given: readonly Pair[],
  settings: Settings,
  runtime: Runtime,
): Promise<FunctionModules> {
  const modules = new Map<string, FoundModule>();
  for (const [name, text] of given) {
    try {
      const argument = { text, label: "the module" };
      modules.set(name, await findModule(argument, settings, runtime));
    } catch (cause) {
      throw new ConfigError(
        "flag-invalid",
        `--function-module ${quoted(name)}: ${failureText(cause)}`,
        { cause },
      );
    }
  }
  return modules;
}

export function moduleOf(
  route: Route | undefined,
  modules: FunctionModules,
): FoundModule | undefined {
  return route?.kind === "module" ? modules.get(route.name) : undefined;
}

/**
 * Returns the step as it would be after migration: its `input` becomes the `config` of a
 * function-wasm Input.
 */
export function convertStep(step: Step, module: FoundModule | undefined): Step {
  if (module === undefined) return step;
  return { ...step, input: convertedInput(step.input, module) };
}

/** The function-wasm Input that runs `module` with another function's input as its `config`. */
export function convertedInput(
  input: JsonObject | null,
  module: Pick<FoundModule, "source">,
): JsonObject {
  return {
    apiVersion: "wasm.fn.crossplane.io/v1",
    kind: "Input",
    module: module.source as JsonObject,
    ...(input !== null && { config: input }),
  };
}
