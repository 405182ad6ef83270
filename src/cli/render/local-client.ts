import type { Command } from "commander";

import { compositeFromJson } from "../../admission/index.js";
import { quoted } from "../../common/errors.js";
import type { RunFunctionRequest } from "../../gen/run_function_pb.js";
import { callFunction } from "../../runtime/call.js";
import type { RuntimeHost } from "../../runtime/create.js";
import { readSettings } from "../../runtime/settings.js";
import { type Diagnostics, withCode } from "../common/diagnostics.js";
import type { Print } from "../common/exit-code.js";
import { withProgress } from "../common/guest-log.js";
import { openRunRuntime } from "../common/open-runtime.js";
import type { Pair } from "../common/options.js";
import { objectOrEmpty } from "../files/objects/fields.js";
import type { Step } from "../pipeline/composition.js";
import type { FunctionClient } from "../pipeline/function-client.js";
import {
  convertStep,
  findFunctionModules,
  moduleOf,
} from "../pipeline/function-modules.js";
import type { Route } from "../pipeline/functions.js";
import { unmatchedSelectors } from "../pipeline/pipeline.js";
import { refusedRequirements } from "../pipeline/refused-requirements.js";

/** Runs function-wasm steps and the modules of `--function-module` in this process. */
export interface LocalClient extends FunctionClient {
  /** Converts a step that uses `--function-module`. Returns other steps unchanged. */
  convert(step: Step): Step;
  /**
   * Warns about the `requirements` of a completed step that nothing in the files matches, and whose
   * objects the server would refuse.
   */
  checkUnmatched(step: Step, request: RunFunctionRequest): Promise<void>;
}

/** @throws the errors of createRuntime and findFunctionModules */
export async function openLocalClient(
  routes: ReadonlyMap<string, Route>,
  functionModules: readonly Pair[],
  command: Command,
  host: RuntimeHost,
  print: Print,
  { warn }: Diagnostics,
): Promise<LocalClient> {
  const given = readSettings(command, host.env);
  // A file is admitted as a Path module, which needs a directory.
  const settings =
    functionModules.length > 0
      ? { ...given, moduleDir: given.moduleDir ?? process.cwd() }
      : given;
  const runtime = await openRunRuntime(settings, host, print);
  try {
    const modules = await findFunctionModules(
      functionModules,
      settings,
      runtime,
    );
    for (const { warnings } of modules.values())
      withCode("module-source", warnings).forEach(warn);
    const run = runtime.createFunction();
    return {
      convert: (step) =>
        convertStep(step, moduleOf(routes.get(step.functionName), modules)),
      async checkUnmatched(step, request) {
        const requirements = unmatchedSelectors(step, request);
        const from = objectOrEmpty(step.input?.["module"])["from"];
        const isRemote = routes.get(step.functionName)?.kind === "remote";
        const isChecked =
          Boolean(from) || step.input?.["profile"] === "restricted";
        if (requirements.length === 0 || !isChecked || isRemote) return;
        const input = runtime.admission.readInput(step.input ?? {});
        const xr = compositeFromJson(request.observed?.composite?.resource);
        const refusals = await refusedRequirements(
          { input, requirements, xr },
          runtime,
        );
        for (const { message } of refusals)
          warn({
            code: "requirement-refused",
            message: `step ${quoted(step.name)}: in a cluster that has the object, the server can refuse every call, because ${message}`,
          });
      },
      call(functionName, request) {
        const module = moduleOf(routes.get(functionName), modules);
        const loader = module && {
          resolve: () => Promise.resolve(module.found),
        };
        return withProgress(
          print,
          callFunction(
            loader ? runtime.createFunction({ loader }) : run,
            request,
          ),
        );
      },
      close: () => runtime.close(),
    };
  } catch (thrown) {
    await runtime.close();
    throw thrown;
  }
}
