/** Warns about the parts of each step's response that Crossplane ignores, apart from the desired state. */
import type { DescEnum } from "@bufbuild/protobuf";

import { escaped, listed, quoted } from "../../../common/errors.js";
import {
  type Condition,
  ReadySchema,
  type Requirements,
  type ResourceSelector,
  type RunFunctionResponse,
  SeveritySchema,
  Status,
  StatusSchema,
  TargetSchema,
} from "../../../gen/run_function_pb.js";
import { type Diagnostics, withCode } from "../../common/diagnostics.js";
import type { Kinds } from "../kinds.js";
import type { PipelineOutput, Reconcile } from "../reconcile.js";
import { SYSTEM_CONDITIONS } from "../xr/conditions.js";
import type { TypeMeta } from "../../files/objects/kubernetes-object.js";

/** The event recorder of Kubernetes clients allows a burst of this many events for one object. */
const MAX_EVENTS = 25;

export function warnAboutResponses(
  { responses, results }: PipelineOutput,
  { isOperation }: Reconcile,
  kinds: Kinds,
  { warn }: Diagnostics,
): void {
  const ignoredParts = isOperation ? operationWarnings : compositionWarnings;
  for (const { response, step } of responses) {
    const warnings = [
      ...withCode("field-ignored", ignoredParts(response)),
      ...withCode(
        "requirement-invalid",
        selectorWarnings(response.requirements, kinds),
      ),
      ...withCode("field-ignored", protocolWarnings(response)),
    ];
    for (const { code, message } of warnings)
      warn({ code, message: `step ${quoted(step)}: ${message}` });
  }
  if (results.length > MAX_EVENTS)
    warn({
      code: "results-dropped",
      message: `the pipeline returns ${results.length} results, and Kubernetes drops an object's events after a burst of ${MAX_EVENTS}`,
    });
}

function compositionWarnings({
  conditions,
  meta,
  output = {},
}: RunFunctionResponse): string[] {
  const warnings = conditions.flatMap(conditionWarnings);
  if (Object.keys(output).length > 0)
    warnings.push(
      "Crossplane ignores output in a Composition: use the XR's status, or the context for a later step",
    );
  const { nanos = 0, seconds = 0n } = meta?.ttl ?? {};
  if (seconds < 0n || nanos < 0)
    warnings.push("Crossplane ignores a negative meta.ttl");
  return warnings;
}

function conditionWarnings({ status, type }: Condition): string[] {
  if (SYSTEM_CONDITIONS.includes(type)) {
    const advice =
      type === "Ready" ? ": set ready on the desired XR or its resources" : "";
    return [
      `Crossplane ignores the condition ${quoted(type)}, which only it sets${advice}`,
    ];
  }
  return status === Status.CONDITION_UNSPECIFIED
    ? [`the condition ${quoted(type)} has no status, so it becomes Unknown`]
    : [];
}

function operationWarnings({
  conditions,
  results,
}: RunFunctionResponse): string[] {
  const types = conditions.map(({ type }) => quoted(type));
  const reasons = results.flatMap(({ reason }) =>
    reason ? [quoted(reason)] : [],
  );
  const warnings: string[] = [];
  if (types.length > 0)
    warnings.push(
      `Crossplane ignores conditions in an Operation: ${listed(types)}`,
    );
  if (reasons.length > 0)
    warnings.push(
      `Crossplane ignores the reasons of results in an Operation: ${listed(reasons)}`,
    );
  return warnings;
}

function selectorWarnings(
  requirements: Requirements | undefined,
  kinds: Kinds,
): string[] {
  const selectors = [
    ...Object.entries(requirements?.resources ?? {}),
    // eslint-disable-next-line @typescript-eslint/no-deprecated -- functions still use extraResources
    ...Object.entries(requirements?.extraResources ?? {}),
    ...Object.entries(requirements?.schemas ?? {}),
  ];
  return selectors.flatMap(([name, selector]) => {
    const problem = selectorProblem(selector, kinds);
    return problem === null
      ? []
      : [`Crossplane cannot fetch the requirement ${quoted(name)}, ${problem}`];
  });
}

function selectorProblem(
  selector: ResourceSelector | TypeMeta,
  kinds: Kinds,
): string | null {
  if (selector.apiVersion === "") return "whose apiVersion is empty";
  if (selector.kind === "") return "whose kind is empty";
  if (!("match" in selector)) return null;
  const { kind, match, namespace = "" } = selector;
  const scope = kinds.scopeOfRequired(selector);
  if (match.case !== "matchName") return null;
  if (match.value === "") return "whose matchName is empty";
  return scope === "namespaced" && namespace === ""
    ? `which names a ${escaped(kind)} without its namespace`
    : null;
}

/** Warns about fields and enum values from a newer protocol, or from a faulty encoder. */
function protocolWarnings(response: RunFunctionResponse): string[] {
  const { conditions, desired, meta, requirements, results } = response;
  const resources = [
    ...(desired?.composite ? [desired.composite] : []),
    ...Object.values(desired?.resources ?? {}),
  ];
  const unknown = [
    ...resources.flatMap(({ ready }) => unknownValue(ReadySchema, ready)),
    ...results.flatMap(({ severity }) =>
      unknownValue(SeveritySchema, severity),
    ),
    ...conditions.flatMap(({ status }) => unknownValue(StatusSchema, status)),
    ...[...results, ...conditions].flatMap(({ target = 0 }) =>
      unknownValue(TargetSchema, target),
    ),
  ];
  const messages = [
    response,
    meta,
    desired,
    requirements,
    ...resources,
    ...results,
    ...conditions,
  ];
  for (const message of messages)
    for (const { no } of message?.$unknown ?? [])
      unknown.push(`field ${no} of ${shortName(message?.$typeName ?? "")}`);
  return unknown.length === 0
    ? []
    : [
        `the response has ${listed(unknown)}, which this CLI does not know and Crossplane may ignore`,
      ];
}

function unknownValue(schema: DescEnum, value: number): string[] {
  return Object.hasOwn(schema.value, value)
    ? []
    : [`the ${schema.name} ${value}`];
}

function shortName(typeName: string): string {
  return typeName.slice(typeName.lastIndexOf(".") + 1);
}
