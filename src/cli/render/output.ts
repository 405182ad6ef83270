import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { Severity } from "../../gen/run_function_pb.js";
import { composedResource } from "./composed-resource.js";
import { compositeResource } from "./composite-resource.js";
import { RenderError } from "../pipeline/error.js";
import type { RenderInputs } from "../pipeline/inputs.js";
import { RENDER_API } from "../pipeline/observed.js";
import { operationResources } from "./operation.js";
import type { PipelineOutcome, StepResult } from "../pipeline/pipeline.js";
import { compare } from "../pipeline/requirements.js";
import { warnAboutComposite, warnAboutResources } from "./warnings.js";
import { writeYaml } from "../files/write-yaml.js";

/** Flags that print more than the composite and composed resources. */
export interface OutputOptions {
  readonly includeFunctionResults?: true;
  readonly includeFullXr?: true;
  readonly includeContext?: true;
}

/**
 * Formats a completed pipeline as a YAML stream: the XR or Operation, its resources sorted by name,
 * then results and context if requested.
 * @throws RenderError desired-invalid
 */
export function formatOutput(
  inputs: RenderInputs,
  outcome: PipelineOutcome,
  options: OutputOptions,
): string {
  const { context } = outcome;
  const resources = inputs.isOperation
    ? operationResources(inputs, outcome, options.includeFullXr ?? false)
    : compositeResources(inputs, outcome, options);
  const contexts =
    options.includeContext && context !== undefined
      ? [{ apiVersion: RENDER_API, kind: "Context", fields: context }]
      : [];
  return (
    formatStream(resources) +
    formatResults(inputs, outcome.results, options) +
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
  const composed = new Map(
    Object.keys(resources)
      .toSorted(compare)
      .map((name) => [
        name,
        composedResource(
          name,
          resources[name]?.resource,
          xr,
          observed.get(name),
        ),
      ]),
  );
  warnAboutComposite(outcome.desired, inputs);
  warnAboutResources(composed, inputs);
  return [
    compositeResource(
      inputs,
      outcome,
      [...composed.values()],
      options.includeFullXr ?? false,
    ),
    ...composed.values(),
  ];
}

/** The events that Crossplane would record for the results, if they were requested. */
export function formatResults(
  { isOperation }: RenderInputs,
  results: readonly StepResult[],
  options: OutputOptions,
): string {
  if (!options.includeFunctionResults) return "";
  return formatStream(
    results.map(({ step, result: { message, reason = "", severity } }) => {
      const isKnown =
        severity === Severity.NORMAL || severity === Severity.WARNING;
      const unknown =
        " returned a result of unknown severity (assuming warning)";
      return {
        apiVersion: RENDER_API,
        kind: "Result",
        severity: severity === Severity.NORMAL ? "Normal" : "Warning",
        reason: isOperation ? "RunPipelineStep" : reason || "ComposeResources",
        message: `Pipeline step ${JSON.stringify(step)}${isKnown ? "" : unknown}: ${message}`,
      };
    }),
  );
}

/** Formats documents as a YAML stream. */
export function formatStream(documents: readonly JsonObject[]): string {
  return documents
    .map((document) => {
      requireFinite(document);
      return `---\n${writeYaml(document)}`;
    })
    .join("");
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
