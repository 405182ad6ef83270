import { fromBinary } from "@bufbuild/protobuf";

import { createRequestScope } from "../common/request-scope.js";
import type { RunFunction } from "../function/index.js";
import {
  type RunFunctionResponse,
  RunFunctionResponseSchema,
} from "../gen/run_function_pb.js";
import { DEEP_NESTING } from "../util/formats/protobuf-decode.js";

/**
 * Calls a function in this process, without a deadline.
 * @param request RunFunctionRequest bytes
 */
export async function callFunction(
  run: RunFunction,
  request: Uint8Array,
): Promise<RunFunctionResponse> {
  const scope = createRequestScope({ deadlineAtMs: Infinity });
  const outcome = await run(request, scope);
  if (outcome.kind === "response")
    return fromBinary(RunFunctionResponseSchema, outcome.bytes, DEEP_NESTING);
  throw new Error(
    outcome.kind === "malformed"
      ? outcome.message
      : "the request was cancelled",
  );
}
