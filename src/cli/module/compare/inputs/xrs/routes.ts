/** Decides where each step of a pipeline runs. */
import type { Print } from "../../../../common/exit-code.js";
import {
  objectOrEmpty,
  textOrEmpty,
} from "../../../../files/objects/fields.js";
import { isWasmInput } from "../../../../files/objects/steps.js";
import type { Step } from "../../../../pipeline/composition.js";
import {
  convertStep,
  type FunctionModules,
  moduleOf,
} from "../../../../pipeline/function-modules.js";
import {
  findFunctions,
  findRoutes,
  type FunctionsFile,
  matchesFunction,
  type Route,
} from "../../../../pipeline/functions.js";
import type { PipelineOptions } from "../../../../pipeline/pipeline-options.js";
import { isSkipped } from "../../../../pipeline/skipped-functions.js";
import type { CompareContext } from "../../context.js";
import type { PipelineStep } from "../../pipelines.js";
import { serverOf } from "../../versions.js";

/** What the command line specifies about functions. */
export interface Routing {
  readonly options: PipelineOptions;
  readonly functions: FunctionsFile | null;
  readonly modules: FunctionModules;
  /** The function that a compared server runs, in steps that are not switched to function-wasm. */
  readonly serverFunction: string | null;
  readonly compareContext: CompareContext;
  readonly note: Print;
}

const SKIPPED: Route = { kind: "unavailable", reason: "--skip-function" };

/**
 * Adds each step's route, and converts the steps of `--function-module`.
 * @throws FileError file-invalid
 */
export function routeSteps(
  steps: readonly Step[],
  routing: Routing,
): PipelineStep[] {
  const { functions, modules, options } = routing;
  const wanted = steps.filter((one) => !isSkipped(one, options.skipFunction));
  const routes = routesOf(wanted, routing);
  return steps.map((step) => {
    const route = routes.get(step.functionName) ?? SKIPPED;
    const module = moduleOf(route, modules);
    const packages = findFunctions(
      functions?.manifests ?? [],
      step.functionName,
    ).map(({ object }) =>
      textOrEmpty(objectOrEmpty(object["spec"])["package"]),
    );
    return {
      ...convertStep(step, module),
      route,
      module,
      packages,
      change: null,
      isCompared: false,
      isSkipped: route === SKIPPED,
    };
  });
}

function routesOf(
  steps: readonly Step[],
  routing: Routing,
): Map<string, Route> {
  const { compareContext, functions, note, options } = routing;
  const routes = new Map(findRoutes(steps, { ...options, functions }, note));
  const server = serverOf(compareContext.versions);
  for (const step of steps) {
    // function-wasm steps always run locally, regardless of the Functions file.
    if (isWasmInput(step.input ?? undefined))
      routes.set(step.functionName, { kind: "local" });
    // Both sides of a later step get the state that the server composes.
    else if (server !== undefined && callsServer(step, routing))
      routes.set(step.functionName, { kind: "remote", target: server.target });
  }
  return routes;
}

export function callsServer(
  step: Pick<Step, "functionName">,
  { serverFunction }: Routing,
): boolean {
  return (
    serverFunction !== null &&
    matchesFunction(serverFunction, step.functionName)
  );
}
