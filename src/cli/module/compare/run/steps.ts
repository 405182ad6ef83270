/** Runs consecutive steps of one side's pipeline. */
import { listed } from "../../../../common/errors.js";
import type {
  RunFunctionRequest,
  RunFunctionResponse,
} from "../../../../gen/run_function_pb.js";
import { replay, type ReplayResult } from "../../../../runtime/replay.js";
import { objectOrEmpty } from "../../../files/objects/fields.js";
import type { RenderInputs } from "../../../pipeline/inputs.js";
import { encodeSorted } from "../../../pipeline/key-order.js";
import {
  type PipelineOutcome,
  type PipelineState,
  runPipeline,
} from "../../../pipeline/pipeline.js";
import { createRoutedClient } from "../../../pipeline/routed-client.js";
import { TOOL_FAILURES } from "../../../validate/validation-errors.js";
import type { CompareContext } from "../context.js";
import type { PipelineStep } from "../pipelines.js";
import { type Redact, requestRedactor } from "../redaction.js";
import type { Sample } from "../samples.js";
import { withoutModuleName } from "./responses.js";
import type { CallOptions } from "./rounds.js";
import { moduleRequest } from "./side-requests.js";

export interface StepsRun extends PipelineOutcome {
  /** Each call of a module. */
  readonly replays: readonly StepReplay[];
  /** Redacts the secrets that any step received. */
  readonly redact: Redact;
}

interface StepReplay extends ReplayResult {
  readonly step: PipelineStep;
}

/** The runtime's error codes for a module that this machine may lack, although the cluster has it. */
const NOT_AVAILABLE: ReadonlySet<string> = new Set([
  ...TOOL_FAILURES,
  "module-dir-unreadable",
  "module-not-found",
  "module-unreadable",
  "plain-http-refused",
  "registry-refused",
  "signature-unverifiable",
]);

/**
 * Runs steps that all have a route. A module fails if it sends an HTTP request without a network.
 * @param start undefined at the start of the pipeline
 */
export async function runSteps(
  steps: readonly PipelineStep[],
  start: PipelineState | undefined,
  inputs: RenderInputs,
  options: CallOptions,
  compareContext: CompareContext,
): Promise<StepsRun> {
  const { env, parts, remoteTimeout } = compareContext;
  const routes = new Map(steps.map((one) => [one.functionName, one.route]));
  const remote = createRoutedClient(routes, null, remoteTimeout, parts.clock);
  const replays: StepReplay[] = [];

  async function call(
    step: PipelineStep,
    given: RunFunctionRequest,
  ): Promise<RunFunctionResponse> {
    const { isCompared, module, route } = step;
    const request =
      isCompared && module ? moduleRequest(given, module, env, false) : given;
    const bytes = encodeSorted(
      request,
      options.reversesKeys ? "descending" : "ascending",
    );
    if (route.kind === "remote")
      return await remote.call(step.functionName, bytes);
    const allowsEgress = hasNetwork(step, compareContext);
    const result = await replay(
      bytes,
      { ...options, allowsEgress, ...(module && { module }) },
      parts,
    );
    replays.push({ ...result, step });
    if (result.calls.length > 0)
      throw new Error(`it sends HTTP requests to ${listed(result.calls)}`);
    return withoutModuleName(result);
  }

  try {
    const outcome = await runPipeline(inputs, steps, call, start);
    const redact = requestRedactor(
      () => outcome.requests.map((one) => one.request),
      compareContext,
    );
    return { ...outcome, redact, replays };
  } finally {
    await remote.close();
  }
}

/** The options of steps that run only once, for both sides. */
export function sharedCallOptions(
  { atUnixMs }: Pick<Sample, "atUnixMs">,
  { allowsEgress }: CompareContext,
): CallOptions {
  return { atUnixMs, isLive: allowsEgress, reversesKeys: false, seed: 0 };
}

/** The last call of the step that failed, if that step runs a module. */
export function failedReplay({
  failure,
  replays,
  requests,
}: StepsRun): StepReplay | undefined {
  const last = replays.at(-1);
  return failure !== null && last?.step.name === requests.at(-1)?.step
    ? last
    : undefined;
}

/** Whether the steps failed for a reason that says nothing about the cluster. */
export function isToolFailure(run: StepsRun): boolean {
  if (run.failure === null || run.failure.code === "pipeline-unstable")
    return false;
  const code = failedReplay(run)?.explanation.code ?? "";
  return run.failure.code !== "pipeline-fatal" || NOT_AVAILABLE.has(code);
}

function hasNetwork(
  { input, isCompared }: PipelineStep,
  { allowsEgress, hasOperatorPolicy }: CompareContext,
): boolean {
  // Without a policy, a module that a tenant chose could reach the user's network.
  const isHook =
    !isCompared && Boolean(objectOrEmpty(input?.["module"])["from"]);
  return allowsEgress && (hasOperatorPolicy || !isHook);
}
