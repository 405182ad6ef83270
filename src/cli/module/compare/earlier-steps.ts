import { create, type JsonObject, toJson } from "@bufbuild/protobuf";

import { listed } from "../../../common/errors.js";
import {
  RunFunctionRequestSchema,
  RunFunctionResponseSchema,
} from "../../../gen/run_function_pb.js";
import type { Runtime } from "../../../runtime/create.js";
import { replay } from "../../../runtime/replay.js";
import {
  DEEP_NESTING,
  fromBinary,
} from "../../../util/formats/protobuf-decode.js";
import { objectOrEmpty } from "../../files/fields.js";
import type { FunctionClient } from "../../pipeline/function-client.js";
import {
  type FunctionModules,
  moduleOf,
} from "../../pipeline/function-modules.js";
import type { Route } from "../../pipeline/functions.js";
import type { RenderInputs } from "../../pipeline/inputs.js";
import { runPipeline } from "../../pipeline/pipeline.js";
import { createRoutedClient } from "../../pipeline/routed-client.js";

interface Routing {
  readonly routes: ReadonlyMap<string, Route>;
  readonly modules: FunctionModules;
  readonly atUnixMs: number;
}

/** Placeholder function name for the compared step. No real function has an empty name. */
const COMPARED = "";
const REMOTE_TIMEOUT = { ms: 60_000, text: "1m" };

/**
 * Runs all steps before the last one. Returns the last step's request in protojson, or an error
 * message if an earlier step failed.
 */
export async function lastRequest(
  inputs: RenderInputs,
  { atUnixMs, modules, routes }: Routing,
  runtime: Runtime,
): Promise<JsonObject | string> {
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
        return create(RunFunctionResponseSchema);
      }
      const module = moduleOf(routes.get(functionName), modules);
      const { calls, response } = await replay(
        bytes,
        { atUnixMs, seed: 0, ...(module && { module }) },
        runtime,
      );
      if (calls.length > 0) throw new Error(`it calls ${listed(calls)}`);
      return response;
    },
    close: () => Promise.resolve(),
  };
  const steps = inputs.steps.map((step, index, all) =>
    index === all.length - 1 ? { ...step, functionName: COMPARED } : step,
  );
  const client = createRoutedClient(
    routes,
    local,
    REMOTE_TIMEOUT,
    runtime.clock,
  );
  try {
    const { failure } = await runPipeline({ ...inputs, steps }, client);
    return failure?.message ?? request;
  } finally {
    await client.close();
  }
}
