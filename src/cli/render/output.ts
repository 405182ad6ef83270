import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { quoted } from "../../common/errors.js";
import { Severity } from "../../gen/run_function_pb.js";
import { objectOrEmpty, textOrEmpty } from "../files/fields.js";
import { composedResource } from "./composed-resource.js";
import { compositeResource } from "./composite-resource.js";
import { RenderError } from "./error.js";
import { RENDER_API, type RenderInputs } from "./inputs.js";
import { operationResources } from "./operation.js";
import type { PipelineOutcome, StepResult } from "./pipeline.js";
import { compare } from "./requirements.js";
import { writeYaml } from "../files/write-yaml.js";

/** What to print besides the composite and composed resources. */
export interface OutputOptions {
  readonly includeFunctionResults: boolean;
  readonly includeFullXr: boolean;
  readonly includeContext: boolean;
}

/**
 * The YAML stream of a pipeline that came to its end: the composite resource or Operation, what it
 * makes in order of name, then results and context when asked for.
 * @throws RenderError desired-invalid
 */
export function formatOutput(
  inputs: RenderInputs,
  outcome: PipelineOutcome,
  options: OutputOptions,
): string {
  const { context } = outcome;
  const resources = inputs.isOperation
    ? operationResources(inputs.xr, outcome, options.includeFullXr)
    : compositeResources(inputs, outcome, options);
  const contexts =
    options.includeContext && context !== undefined
      ? [{ apiVersion: RENDER_API, kind: "Context", fields: context }]
      : [];
  return (
    formatStream(resources) +
    formatResults(outcome.results, options) +
    formatStream(contexts)
  );
}

function compositeResources(
  inputs: RenderInputs,
  outcome: PipelineOutcome,
  options: OutputOptions,
): JsonObject[] {
  const { xr, observed } = inputs;
  const { resources } = outcome.desired;
  const composed = Object.keys(resources)
    .toSorted(compare)
    .map((name) => {
      const desired = resources[name]?.resource;
      sayWhatIsChanged(name, objectOrEmpty(desired?.["metadata"]), inputs);
      return composedResource(name, desired, xr, observed.get(name));
    });
  return [
    compositeResource(inputs, outcome, composed, options.includeFullXr),
    ...composed,
  ];
}

/** Says what a module wants in vain. */
function sayWhatIsChanged(
  name: string,
  { managedFields, namespace }: JsonObject,
  { xr, pool }: RenderInputs,
): void {
  if (managedFields !== undefined) {
    pool.say(
      `the composed resource ${quoted(name)} has metadata.managedFields, with which a cluster refuses it: a module must not copy them from what it observes`,
    );
  }
  const wanted = textOrEmpty(namespace);
  if (xr.namespace !== "" && wanted !== "" && wanted !== xr.namespace) {
    pool.say(
      `the composed resource ${quoted(name)} is desired in the namespace ${quoted(wanted)}, and comes into that of the composite resource, ${quoted(xr.namespace)}`,
    );
  }
}

/** The YAML stream of what functions said, when it was asked for. */
export function formatResults(
  results: readonly StepResult[],
  options: OutputOptions,
): string {
  if (!options.includeFunctionResults) return "";
  return formatStream(
    results.map(({ step, result }) => ({
      apiVersion: RENDER_API,
      kind: "Result",
      step,
      severity: severityName(result.severity),
      message: result.message,
    })),
  );
}

/** A YAML stream. */
export function formatStream(documents: readonly JsonObject[]): string {
  return documents
    .map((document) => {
      requireFinite(document);
      return `---\n${writeYaml(document)}`;
    })
    .join("");
}

/** As protojson writes it. */
export function severityName(severity: number): string {
  const found = Object.entries(Severity).find(
    ([, value]) => value === severity,
  );
  return `SEVERITY_${found?.[0] ?? severity}`;
}

function requireFinite(value: JsonValue): void {
  if (typeof value === "number" && !Number.isFinite(value)) {
    throw new RenderError(
      "desired-invalid",
      `the pipeline returned the number ${value}, which JSON cannot hold`,
    );
  }
  if (typeof value === "object" && value !== null) {
    Object.values(value).forEach(requireFinite);
  }
}
