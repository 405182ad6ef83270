/** Runs each side's pipeline to its end, without the steps that cannot run here. */
import { isDeepStrictEqual } from "node:util";

import { create } from "@bufbuild/protobuf";

import {
  RunFunctionRequestSchema,
  type RunFunctionResponse,
  type State,
} from "../../../../gen/run_function_pb.js";
import type { StepResponse } from "../../../crossplane/reconcile.js";
import { requestOf } from "../../../files/requests/recorded-requests.js";
import { encodeSorted } from "../../../pipeline/key-order.js";
import {
  type PipelineState,
  unmatchedDeclarations,
} from "../../../pipeline/pipeline.js";
import {
  type Requirement,
  requirementKind,
  selectorsOf,
} from "../../../pipeline/requirements.js";
import type { CompareContext } from "../context.js";
import { requirementText, withSelectors } from "../needs.js";
import {
  hasRoute,
  laterSteps,
  type Pipelines,
  type PipelineStep,
} from "../pipelines.js";
import type { ComparedResponse, Sample } from "../samples.js";
import { type Both, mapSides, type Side } from "../sides.js";
import { serverOf } from "../versions.js";
import { withPlaceholders } from "./earlier-steps.js";
import {
  addMissingInput,
  addObstacle,
  knownObstacles,
  type Obstacles,
  whyNoRoute,
} from "./obstacles.js";
import { pipelineResponse } from "./responses.js";
import {
  callOptionsOf,
  type Round,
  type Run,
  type RunRound,
  type SkippedStep,
  withCall,
} from "./rounds.js";
import {
  failedReplay,
  isToolFailure,
  runSteps,
  sharedCallOptions,
  type StepsRun,
} from "./steps.js";
import { findUnmet, type Unmet, unmetText } from "./unmet.js";

/** Returns a function that runs rounds of the steps after the shared ones. */
export function createPipelineRunner(
  sample: Sample,
  pipelines: Pipelines,
  compareContext: CompareContext,
): RunRound {
  const request = requestOf(sample.request, sample.where);
  const { context, desired, observed } = request;
  const starts = mapSides(
    {
      old: request,
      new: sample.newRequest
        ? requestOf(sample.newRequest, sample.where)
        : request,
    },
    (own) => ({ context, desired, observed: own.observed }),
  );
  const requests = new Set([encodeSorted(request)]);
  const { steps } = pipelines;
  const inputs = withPlaceholders(pipelines);
  const obstacles = knownObstacles(
    [...steps.old, ...steps.new],
    inputs.new,
    compareContext,
  );

  const runRound: RunRound = async (seedIndex, roundOptions = {}) => {
    const options = callOptionsOf(
      sample,
      seedIndex,
      roundOptions,
      compareContext,
    );
    const known = new Map(obstacles);
    const capabilities: Both<Capability[]> = { old: [], new: [] };
    const runOf = (side: Side) =>
      withCall(
        async () => {
          const runnable = steps[side].filter(({ name }) => !known.has(name));
          const run = await runSteps(
            runnable,
            starts[side],
            inputs[side],
            options,
            compareContext,
          );
          const unmet = unmetOf(run, runnable, sample, compareContext);
          if (!addObstacle(run, obstacles) && side === "old")
            addMissingInput(run, unmet, pipelines, obstacles);
          capabilities[side].push(...capabilitiesOf(run));
          return {
            ...explainByUnmet(summarize(run, unmet)),
            skipped: skippedSteps(
              steps[side],
              known,
              starts[side],
              run.responses,
            ),
          };
        },
        options,
        compareContext.parts.clock,
      );
    const [old, next] = await Promise.all([runOf("old"), runOf("new")]);
    if (obstacles.size > known.size)
      return await runRound(seedIndex, roundOptions);
    if (seedIndex === 0 && old.failure === null)
      compareContext.needs.push({
        capabilities: addedCapabilities(capabilities),
      });
    return { old, new: next, given: { context, desired }, observed, requests };
  };
  return runRound;
}

/** Turns a round of the compared step into one of the pipelines, if no later step has a route. */
export function skipLaterSteps(round: Round, pipelines: Pipelines): Round {
  const runs = mapSides(round, (run, side) => ({
    ...run,
    skipped: laterSteps(pipelines, side).map((step) => ({
      step,
      reason: whyNoRoute(step),
      given: run.response,
    })),
  }));
  return { ...round, ...runs };
}

/** What the later steps make of one response. */
export interface PipelineEnd {
  readonly desired: State | undefined;
  readonly failure: string | null;
  /** Whether the failure may occur only here, because a step lacks its module or an input. */
  readonly isLocalFailure: boolean;
  readonly skipped: readonly SkippedStep[];
}

/** Runs the old side's later steps once. */
export async function runLaterSteps(
  response: ComparedResponse,
  sample: Sample,
  pipelines: Pipelines,
  compareContext: CompareContext,
): Promise<PipelineEnd> {
  const inputs = pipelines.inputs.old;
  const steps = laterSteps(pipelines, "old");
  const options = sharedCallOptions(sample, compareContext);
  // Against a server, a module that lacks its network or credentials fails instead.
  const skipsModules = serverOf(compareContext.versions) === undefined;
  const obstacles = knownObstacles(
    steps.filter((one) => skipsModules || !hasRoute(one)),
    inputs,
    compareContext,
  );
  for (;;) {
    const runnable = steps.filter(({ name }) => !obstacles.has(name));
    const run = await runSteps(
      runnable,
      response,
      inputs,
      options,
      compareContext,
    );
    if (skipsModules && addObstacle(run, obstacles)) continue;
    const skipped = skippedSteps(steps, obstacles, response, run.responses);
    const unmet = unmetOf(run, runnable, sample, compareContext);
    return {
      desired: run.desired,
      failure: run.failure && run.redact(run.failure.message),
      isLocalFailure:
        isToolFailure(run) || addMissingInput(run, unmet, pipelines, obstacles),
      skipped,
    };
  }
}

function skippedSteps(
  steps: readonly PipelineStep[],
  obstacles: Obstacles,
  start: PipelineState,
  responses: readonly StepResponse[],
): SkippedStep[] {
  const skipped: SkippedStep[] = [];
  let state = start;
  for (const step of steps) {
    const reason = obstacles.get(step.name);
    if (reason !== undefined) skipped.push({ step, reason, given: state });
    state = responses.find((one) => one.step === step.name)?.response ?? state;
  }
  return skipped;
}

function summarize(run: StepsRun, unmet: Unmet): Omit<Run, "call"> {
  const { failure, replays, requests } = run;
  const failed = failedReplay(run)?.explanation;
  return {
    ...unmet,
    stepRequests: requests.map(({ request }) => request),
    response: pipelineResponse(run),
    failure: failure?.message ?? null,
    code: failed?.code ?? null,
    hasRun: failed === undefined || failed.stagesMs.run !== undefined,
    isToolFailure: isToolFailure(run),
    grpcError: null,
    calls: [],
    requests: [],
    denials: replays.flatMap(({ denials }) => denials),
    egressFailures: replays.flatMap(({ egressFailures }) => egressFailures),
    durationsMs: [],
  };
}

/** A pipeline that fails without a required resource may not fail in the cluster. */
function explainByUnmet(run: Omit<Run, "call">): Omit<Run, "call"> {
  if (run.failure === null || run.unmet.length === 0) return run;
  return {
    ...run,
    failure: `${run.failure}. The pipeline ${unmetText(run.unmet)}`,
    isToolFailure: true,
    unmet: [],
  };
}

/** Applies the rules for the compared step's requirements to every step. */
function unmetOf(
  run: StepsRun,
  steps: readonly PipelineStep[],
  { absent }: Sample,
  compareContext: CompareContext,
): Unmet {
  const pool = compareContext.pool && { ...compareContext.pool, absent };
  const isSupplied = (one: Requirement) =>
    compareContext.isSupplied(requirementKind(one));
  const all = steps.flatMap((step, at): Unmet[] => {
    const request = run.requests[at]?.request;
    const response = lastRequiring(run, step) ?? run.responses[at]?.response;
    if (request === undefined || response === undefined) return [];
    const declared = withSelectors(
      unmatchedDeclarations(step, request),
      step.requiredResources,
    );
    return [
      findUnmet(create(RunFunctionRequestSchema), response, request, pool),
      {
        unmet: declared.filter((one) => !isSupplied(one)),
        unmatched: [],
        assumedAbsent: declared.filter(isSupplied).map(requirementText),
      },
    ];
  });
  return {
    unmet: all.flatMap(({ unmet }) => unmet),
    unmatched: all.flatMap(({ unmatched }) => unmatched),
    assumedAbsent: all.flatMap(({ assumedAbsent = [] }) => assumedAbsent),
  };
}

/** A fatal response need not repeat the requirements whose absence caused it. */
function lastRequiring(
  run: StepsRun,
  step: PipelineStep,
): RunFunctionResponse | undefined {
  if (failedReplay(run)?.step !== step) return undefined;
  return run.replays.findLast(
    (one) => one.step === step && selectorsOf(one.response).length > 0,
  )?.response;
}

/** Something that the module of a step requires. */
interface Capability {
  readonly step: string;
  readonly description: string;
}

function capabilitiesOf({ replays }: StepsRun): Capability[] {
  return replays.flatMap(({ explanation, step }) =>
    explanation.asks.map(({ what }) => ({
      step: step.name,
      description: what,
    })),
  );
}

function addedCapabilities({
  new: next,
  old,
}: Both<readonly Capability[]>): string[] {
  return next
    .filter((one) => !old.some((other) => isDeepStrictEqual(one, other)))
    .map(({ description }) => description);
}
