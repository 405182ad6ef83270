/** Runs the steps before or after the compared one. */
import { create, type JsonObject, toJson } from "@bufbuild/protobuf";

import { listed } from "../../../../../common/errors.js";
import {
  RunFunctionRequestSchema,
  RunFunctionResponseSchema,
} from "../../../../../gen/run_function_pb.js";
import { replay } from "../../../../../runtime/replay.js";
import {
  DEEP_NESTING,
  fromBinary,
} from "../../../../../util/formats/protobuf-decode.js";
import { objectOrEmpty } from "../../../../files/objects/fields.js";
import type { Step } from "../../../../pipeline/composition.js";
import type { FunctionClient } from "../../../../pipeline/function-client.js";
import {
  type FunctionModules,
  moduleOf,
} from "../../../../pipeline/function-modules.js";
import type { Route } from "../../../../pipeline/functions.js";
import type { RenderInputs } from "../../../../pipeline/inputs.js";
import {
  type PipelineOutcome,
  runPipeline,
} from "../../../../pipeline/pipeline.js";
import { createRoutedClient } from "../../../../pipeline/routed-client.js";
import type { CompareContext } from "../../context.js";
import { type Redact, requestRedactor } from "../../redaction.js";
import type { ComparedResponse } from "../../samples.js";

export interface Routing {
  readonly compareContext: CompareContext;
  readonly routes: ReadonlyMap<string, Route>;
  readonly modules: FunctionModules;
  readonly atUnixMs: number;
}

interface Outcome extends PipelineOutcome {
  /** The compared step's request, in protojson. */
  readonly request: JsonObject;
  /** Redacts the secrets that any step received. */
  readonly redact: Redact;
}

/** Placeholder function name for the compared step. No real function has an empty name. */
const COMPARED = "";
const REMOTE_TIMEOUT = { ms: 60_000, text: "1m" };

export function canRun(step: Step, { routes }: Routing): boolean {
  return routes.get(step.functionName)?.kind !== "unavailable";
}

/** Runs a pipeline in which the compared step returns a given state. */
export async function runAround(
  inputs: RenderInputs,
  compared: Step,
  { context, desired }: ComparedResponse,
  { atUnixMs, compareContext, modules, routes }: Routing,
): Promise<Outcome> {
  const { hasOperatorPolicy, parts: runtime } = compareContext;
  // Without a policy, a module that a tenant chose could reach the user's network.
  const hasHook = inputs.steps.some(
    (step) =>
      step !== compared && objectOrEmpty(step.input?.["module"])["from"],
  );
  const allowsEgress =
    compareContext.allowsEgress && (hasOperatorPolicy || !hasHook);
  let request: JsonObject = {};
  const local: FunctionClient = {
    async call(functionName, bytes) {
      if (functionName === COMPARED) {
        const message = fromBinary(
          RunFunctionRequestSchema,
          bytes,
          DEEP_NESTING,
        );
        request = objectOrEmpty(toJson(RunFunctionRequestSchema, message));
        return create(RunFunctionResponseSchema, {
          ...(context && { context }),
          ...(desired && { desired }),
        });
      }
      const module = moduleOf(routes.get(functionName), modules);
      const { calls, response } = await replay(
        bytes,
        {
          allowsEgress,
          isLive: allowsEgress,
          atUnixMs,
          seed: 0,
          ...(module && { module }),
        },
        runtime,
      );
      if (calls.length > 0)
        throw new Error(`it sends HTTP requests to ${listed(calls)}`);
      return response;
    },
    close: () => Promise.resolve(),
  };
  const steps = inputs.steps.map((step) =>
    step === compared ? { ...step, functionName: COMPARED } : step,
  );
  const client = createRoutedClient(
    routes,
    local,
    REMOTE_TIMEOUT,
    runtime.clock,
  );
  try {
    const outcome = await runPipeline({ ...inputs, steps }, client);
    const redact = requestRedactor(
      () => outcome.requests.map((one) => one.request),
      compareContext,
    );
    return { ...outcome, redact, request };
  } finally {
    await client.close();
  }
}
