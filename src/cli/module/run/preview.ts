/** The warnings and the plan of `module run`, which assumes that the module is the last step. */
import { create } from "@bufbuild/protobuf";

import {
  type RunFunctionResponse,
  StateSchema,
} from "../../../gen/run_function_pb.js";
import type { Diagnostics } from "../../common/diagnostics.js";
import type { Print } from "../../common/exit-code.js";
import { sentResources } from "../../crossplane/composed-resource.js";
import { idleState } from "../../crossplane/xr/stored-xr.js";
import {
  nothingObservedError,
  type PreviewOptions,
  reportPreview,
} from "../../pipeline/preview.js";
import type { Requirement } from "../../pipeline/requirements.js";
import { type ModuleRequest, STEP_NAME } from "./request.js";

/** The module's last request, and the response to it. */
export interface Round extends ModuleRequest {
  readonly response: RunFunctionResponse;
  /** The requirements that neither the first request nor the files satisfy. */
  readonly unmet: readonly Requirement[];
}

/** @throws the errors of reportPreview */
export function reportModulePreview(
  { isPlaceholder, kinds, pool, reconcile, response, unmet }: Round,
  options: PreviewOptions,
  print: Print,
): void {
  if (idleState(reconcile.xr.object, null, reconcile) !== null) return;
  const diagnostics = isPlaceholder
    ? withoutScopeWarnings(pool.diagnostics)
    : pool.diagnostics;
  const desired = response.desired ?? create(StateSchema);
  const output = {
    desired,
    results: response.results.map((result) => ({ step: STEP_NAME, result })),
    responses: [{ step: STEP_NAME, response }],
  };
  // In a pipeline, a later step may still complete the resource.
  const sent = sentResources(reconcile, desired, ({ message }) => {
    diagnostics.warn({ code: "resource-invalid", message });
  });
  const whyDeleted = (): string =>
    "the module does not return it, so another step must";
  reportPreview(
    { kinds, output, reconcile, sent, unmet, whyDeleted },
    options,
    diagnostics,
    print,
  );
  // A request without an XR may be an Operation's, or just be incomplete.
  if (options.failOnDelete && reconcile.isOperation)
    throw nothingObservedError();
}

/** A placeholder does not show whether the real XR is namespaced. */
function withoutScopeWarnings(diagnostics: Diagnostics): Diagnostics {
  return {
    ...diagnostics,
    warn(warning) {
      if (warning.code !== "scope-mismatch") diagnostics.warn(warning);
    },
  };
}
