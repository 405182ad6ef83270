/** The plan of `module run`, which assumes that the module is the pipeline's last step. */
import type {
  RunFunctionRequest,
  RunFunctionResponse,
  State,
} from "../../../gen/run_function_pb.js";
import type { Print } from "../../common/exit-code.js";
import {
  nothingObservedError,
  planOf,
  printPlan,
  refuseDeletions,
  type ResourcesByName,
} from "../../crossplane/plan.js";
import {
  hasObserved,
  type RequestOptions,
} from "../../pipeline/request-options.js";

/**
 * Prints the plan if there are observed resources, and enforces `--fail-on-delete`.
 * @throws RenderError resource-deleted; FileError file-invalid if nothing can be checked
 */
export function reportPlan(
  request: RunFunctionRequest,
  response: RunFunctionResponse,
  options: RequestOptions & { readonly failOnDelete?: true },
  print: Print,
): void {
  const observed = resourcesOf(request.observed);
  const plan = planOf(observed, resourcesOf(response.desired));
  if (observed.size > 0 || hasObserved(options))
    printPlan(
      plan,
      () => "the module does not return it, so another step must",
      print,
    );
  if (!options.failOnDelete) return;
  if (observed.size === 0) throw nothingObservedError();
  refuseDeletions(plan);
}

function resourcesOf(state: State | undefined): ResourcesByName {
  return new Map(
    Object.entries(state?.resources ?? {}).map(([name, { resource = {} }]) => [
      name,
      resource,
    ]),
  );
}
