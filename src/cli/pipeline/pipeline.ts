import { createHash } from "node:crypto";

import { create, type JsonObject, toBinary } from "@bufbuild/protobuf";

import { errorText, escaped } from "../../common/errors.js";
import { secretRedactor } from "../../function/index.js";
import {
  Capability,
  type Condition,
  RequestMetaSchema,
  type Result,
  type RunFunctionRequest,
  RunFunctionRequestSchema,
  type RunFunctionResponse,
  Severity,
  type State,
  StateSchema,
} from "../../gen/run_function_pb.js";
import { connectionSecretOf } from "../crossplane/connection-secret.js";
import { RenderError, StepError } from "../crossplane/error.js";
import type {
  PipelineOutput,
  StepResponse,
  StepResult,
} from "../crossplane/reconcile.js";
import type { KubernetesObject } from "../files/objects/kubernetes-object.js";
import type { Selector, Step } from "./composition.js";
import type { RenderInputs } from "./inputs.js";
import { encodeSorted } from "./key-order.js";
import {
  callUntilStable,
  find,
  type Requirement,
  schemaFor,
  unmetRequirements,
  warnAboutRounding,
} from "./requirements.js";
import { type SecretData, secretData } from "./secrets.js";

/** The result of running a pipeline. */
export interface PipelineOutcome extends PipelineOutput {
  readonly observed: State | undefined;
  /** Undefined if the last step returned no context. */
  readonly context: JsonObject | undefined;
  readonly conditions: readonly Condition[];
  /** The requirements that nothing in the files matched. */
  readonly unmet: readonly Requirement[];
  /** The final request of each step that ran. */
  readonly requests: readonly StepRequest[];
  /** Why the pipeline stopped early, or null if it completed. */
  readonly failure: StepError | null;
}

/** A request and the step that received it. */
export interface StepRequest {
  readonly step: string;
  readonly request: RunFunctionRequest;
}

/** What one step passes to the next. */
export interface PipelineState {
  /** Equal for all steps. By default, it is built from the inputs. */
  readonly observed?: State | undefined;
  readonly desired?: State | undefined;
  readonly context?: JsonObject | undefined;
}

const CAPABILITIES = [
  Capability.CAPABILITIES,
  Capability.REQUIRED_RESOURCES,
  Capability.CREDENTIALS,
  Capability.CONDITIONS,
  Capability.REQUIRED_SCHEMAS,
];

/**
 * Runs the steps in order, passing each the previous step's output. The first fatal result or
 * failed call stops the pipeline and becomes the outcome's `failure`.
 * @param start the output of earlier steps, if there are any
 */
export async function runPipeline<S extends Step>(
  inputs: RenderInputs,
  steps: readonly S[],
  call: (step: S, request: RunFunctionRequest) => Promise<RunFunctionResponse>,
  start: PipelineState = initialState(inputs),
): Promise<PipelineOutcome> {
  const { pool } = inputs;
  const { observed = observedState(inputs) } = start;
  const results: StepResult[] = [];
  const conditions: Condition[] = [];
  const responses: StepResponse[] = [];
  const unmet: Requirement[] = [];
  const requests: StepRequest[] = [];
  let { context, desired } = start;
  let failure: StepError | null = null;

  for (const step of steps) {
    const request = stepRequest(inputs, step, { observed, desired, context });
    requests.push({ step: step.name, request });
    try {
      const response = await callUntilStable(
        (next) => call(step, next),
        request,
        pool,
      );
      // Each response replaces the desired state and context: anything that a step omits is
      // dropped.
      desired = response.desired;
      context = response.context;
      conditions.push(...response.conditions);
      responses.push({ step: step.name, response });
      unmet.push(
        ...unmatchedDeclarations(step, request),
        ...unmetRequirements(
          create(RunFunctionRequestSchema),
          response,
          request,
        ),
      );
      failure = collectResults(
        { step: step.name, request },
        response.results,
        results,
      );
    } catch (thrown) {
      failure = failedStep(step.name, thrown);
    }
    if (failure !== null) break;
  }
  return {
    observed,
    context,
    results,
    conditions,
    responses,
    unmet,
    requests,
    failure,
    desired: desired ?? create(StateSchema),
  };
}

/** Builds a step's first request. By default, no step has run before it. */
export function firstRequest(
  inputs: RenderInputs,
  step: Step,
  {
    context,
    desired,
    observed = observedState(inputs),
  }: PipelineState = initialState(inputs),
): RunFunctionRequest {
  return stepRequest(inputs, step, { observed, desired, context });
}

/** The resources and schemas that a step declares, and that nothing in the files matches. */
export function unmatchedDeclarations(
  step: Step,
  request: RunFunctionRequest,
): Requirement[] {
  const resources = unmatchedSelectors(step, request).map(([name]) => ({
    name,
  }));
  const schemas = [...step.requiredSchemas]
    .filter(([name]) => request.requiredSchemas[name]?.openapiV3 === undefined)
    .map(([name, schemaOf]) => ({ name, schemaOf }));
  return [...resources, ...schemas];
}

/** The step's own selectors that nothing in the files matches, with their names. */
export function unmatchedSelectors(
  step: Step,
  request: RunFunctionRequest,
): [string, Selector][] {
  return [...step.requiredResources].filter(
    ([name]) => request.requiredResources[name]?.items.length === 0,
  );
}

function initialState({ context }: RenderInputs): PipelineState {
  return { context, desired: create(StateSchema) };
}

function observedState(inputs: RenderInputs): State | undefined {
  const { composition, isOperation, observed, pool, secrets, xr } = inputs;
  for (const object of [xr, composition, ...observed.values()])
    if (object !== null) warnAboutRounding(object, pool.diagnostics);
  if (isOperation) return undefined;
  const detailsOf = (
    object: Pick<KubernetesObject, "namespace" | "object">,
  ): SecretData => {
    const secret = secrets.get(connectionSecretOf(object) ?? "");
    return secret === undefined ? {} : secretData(secret);
  };
  const resource = inputs.observedXr;
  return create(StateSchema, {
    composite: {
      resource,
      connectionDetails: inputs.isLegacy
        ? detailsOf({ ...xr, object: resource })
        : {},
    },
    resources: Object.fromEntries(
      [...observed].map(([name, one]) => [
        name,
        { resource: one.object, connectionDetails: detailsOf(one) },
      ]),
    ),
  });
}

function stepRequest(
  inputs: RenderInputs,
  step: Step,
  state: PipelineState,
): RunFunctionRequest {
  const { observed, desired, context } = state;
  const request = create(RunFunctionRequestSchema, {
    ...(observed && { observed }),
    ...(desired && { desired }),
    ...(context && { context }),
    ...(step.input && { input: step.input }),
    credentials: Object.fromEntries(
      step.credentials.flatMap((credential) => {
        const data = inputs.credentialData.get(credential);
        if (data === undefined) return [];
        const source = { case: "credentialData", value: { data } } as const;
        return [[credential.name, { source }]];
      }),
    ),
    requiredResources: Object.fromEntries(
      [...step.requiredResources].map(([name, selector]) => [
        name,
        find(selector, inputs.pool),
      ]),
    ),
    requiredSchemas: Object.fromEntries(
      [...step.requiredSchemas].map(([name, selector]) => [
        name,
        schemaFor(selector, inputs.pool),
      ]),
    ),
  });
  // All calls of a step share one `meta.tag`: the hash of the request without its `meta`.
  const tag = createHash("sha256").update(encodeSorted(request)).digest("hex");
  request.meta = create(RequestMetaSchema, {
    tag,
    capabilities: CAPABILITIES,
  });
  return request;
}

/** Collects results up to the first fatal result, which is returned as an error. */
function collectResults(
  { request, step }: StepRequest,
  from: readonly Result[],
  into: StepResult[],
): StepError | null {
  for (const result of from) {
    if (result.severity === Severity.FATAL) {
      const reason = escapeMessage(redactFor(request, result.message));
      return new StepError("pipeline-fatal", step, reason);
    }
    into.push({ step, result });
  }
  return null;
}

/** Redacts a request's secrets in a function's message, which may end up in the log of a CI job. */
export function redactFor(
  request: RunFunctionRequest,
  message: string,
): string {
  return secretRedactor(toBinary(RunFunctionRequestSchema, request))(message);
}

function failedStep(step: string, thrown: unknown): StepError {
  const code = thrown instanceof RenderError ? thrown.code : "answer-invalid";
  return new StepError(code, step, errorText(thrown), { cause: thrown });
}

/**
 * Escapes control and invisible characters in an untrusted message, but not quotes or backslashes.
 */
function escapeMessage(message: string): string {
  return message
    .split(/(["\\])/)
    .map((part, i) => (i % 2 === 0 ? escaped(part, 10_000) : part))
    .join("");
}

/** The protojson name of a result's severity. */
export function severityName(severity: number): string {
  const found = Object.entries(Severity).find(
    ([, value]) => value === severity,
  );
  return `SEVERITY_${found?.[0] ?? severity}`;
}
