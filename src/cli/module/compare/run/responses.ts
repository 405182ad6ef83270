/** Reduces responses to the parts that are compared. */
import { create, merge } from "@bufbuild/protobuf";
import { type Duration, durationMs } from "@bufbuild/protobuf/wkt";

import {
  RequirementsSchema,
  ResponseMetaSchema,
  type Result,
  ResultSchema,
  type RunFunctionResponse,
  Severity,
} from "../../../../gen/run_function_pb.js";
import type { ReplayResult } from "../../../../runtime/replay.js";
import type { PipelineOutcome } from "../../../pipeline/pipeline.js";
import type { ComparedResponse } from "../samples.js";

/** Crossplane applies a fatal response's conditions, its earlier results and the fatal message. */
export function appliedOnFailure(
  { conditions, results }: RunFunctionResponse,
  message: string,
): ComparedResponse {
  const fatalAt = results.findIndex(
    ({ severity }) => severity === Severity.FATAL,
  );
  return {
    conditions,
    results: [...results.slice(0, fatalAt), fatalResult(message)],
  };
}

export function failureOf(message: string | null): ComparedResponse {
  return message === null ? {} : { results: [fatalResult(message)] };
}

function fatalResult(message: string): Result {
  return create(ResultSchema, { severity: Severity.FATAL, message });
}

/** The runtime's own results name the module, and that name must not be reported as a difference. */
export function withoutModuleName({
  description,
  response,
}: ReplayResult): RunFunctionResponse {
  if (description !== null)
    for (const one of response.results)
      one.message = one.message.replace(`module ${description}`, "the module");
  return response;
}

/** Combines the responses of a pipeline's steps, as Crossplane does. */
export function pipelineResponse(outcome: PipelineOutcome): ComparedResponse {
  const { conditions, context, desired, failure } = outcome;
  const results = outcome.results.map(({ result }) => result);
  if (failure !== null) {
    // The step is not part of the result, so a renamed step does not fail for another reason.
    return {
      conditions: [...conditions],
      results: [...results, fatalResult(failure.reason)],
    };
  }
  const responses = outcome.responses.map(({ response }) => response);
  const requirements = create(RequirementsSchema);
  for (const one of responses)
    if (one.requirements)
      merge(RequirementsSchema, requirements, one.requirements);
  const ttl = shortestTtl(responses);
  return {
    conditions: [...conditions],
    desired,
    meta: create(ResponseMetaSchema, ttl && { ttl }),
    requirements,
    results,
    ...(context && { context }),
  };
}

/** A TTL of zero is no limit. */
function shortestTtl(
  responses: readonly RunFunctionResponse[],
): Duration | undefined {
  return responses
    .flatMap(({ meta }) => meta?.ttl ?? [])
    .filter((ttl) => durationMs(ttl) > 0)
    .sort((a, b) => durationMs(a) - durationMs(b))[0];
}
