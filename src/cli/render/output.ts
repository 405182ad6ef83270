import type { JsonObject } from "@bufbuild/protobuf";

import { Severity } from "../../gen/run_function_pb.js";
import { objectOrEmpty, without } from "../files/objects/fields.js";
import { compositeResource } from "./composite-resource.js";
import { requireFinite } from "../crossplane/composed-resource.js";
import type { RenderInputs } from "../pipeline/inputs.js";
import { RENDER_API } from "../crossplane/ownership.js";
import { completedOperation } from "./operation.js";
import type { OutputRedactor } from "../pipeline/output-redactor.js";
import type { PipelineOutcome } from "../pipeline/pipeline.js";
import type { ResourcesByName, StepResult } from "../crossplane/reconcile.js";
import { writeYaml } from "../files/yaml/write-yaml.js";

/** Flags that print more than the composite and composed resources. */
export interface OutputOptions {
  readonly includeFunctionResults?: true;
  readonly includeFullXr?: true;
  readonly includeContext?: true;
}

/**
 * Formats a completed pipeline as a YAML stream: the XR or Operation, its resources, then results
 * and context if requested.
 * @throws RenderError desired-invalid
 */
export function formatOutput(
  inputs: RenderInputs,
  outcome: PipelineOutcome,
  sent: ResourcesByName,
  options: OutputOptions,
  redactor: OutputRedactor,
): string {
  const { context } = outcome;
  const resources = [...sent.values()];
  const full = options.includeFullXr ?? false;
  const documents = inputs.isOperation
    ? [completedOperation(inputs, outcome, resources, full), ...resources]
    : [
        compositeResource(inputs, outcome, resources, full),
        ...resources.map(printedResource),
      ];
  const contexts =
    options.includeContext && context !== undefined
      ? [{ apiVersion: RENDER_API, kind: "Context", fields: context }]
      : [];
  return (
    formatStream(documents, redactor) +
    formatResults(inputs, outcome.results, options, redactor) +
    formatStream(contexts, redactor)
  );
}

/** Removes the fields of a composed resource that are never stored as they were sent. */
function printedResource(sent: JsonObject): JsonObject {
  return {
    ...without(sent, "status"),
    metadata: without(objectOrEmpty(sent["metadata"]), "managedFields"),
  };
}

/**
 * Adds a comment to the first document of a YAML stream. Before the document, some parsers would
 * read it as an empty one.
 */
export function withComment(stream: string, comment: string): string {
  return stream.replace("---\n", () => `---\n# ${comment}\n`);
}

/** The events that Crossplane would record for the results, if they were requested. */
export function formatResults(
  { isOperation }: RenderInputs,
  results: readonly StepResult[],
  options: OutputOptions,
  redactor: OutputRedactor,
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
    redactor,
  );
}

/** Formats documents as a YAML stream. */
export function formatStream(
  documents: readonly JsonObject[],
  redactor: OutputRedactor,
): string {
  return documents
    .map((document) => {
      requireFinite(document);
      return `---\n${writeYaml(redactor.document(document))}`;
    })
    .join("");
}
