import type { JsonObject } from "@bufbuild/protobuf";

import { compare } from "../common/compare-strings.js";
import {
  member,
  objectOrEmpty,
  path,
  textOrEmpty,
  without,
} from "../files/objects/fields.js";
import type { KubernetesObject } from "../files/objects/kubernetes-object.js";
import { findPipeline } from "../files/objects/pipeline.js";
import { withExactIntegers } from "../files/objects/rounded.js";
import { condition, RECONCILED } from "../crossplane/xr/conditions.js";
import type { RenderInputs } from "../pipeline/inputs.js";
import type { PipelineOutcome } from "../pipeline/pipeline.js";

/**
 * Returns the Operation with its step outputs, and references to the resources that it applies.
 * @param full include the Operation's spec and metadata, not just its name, labels and annotations
 */
export function completedOperation(
  { xr: operation }: RenderInputs,
  { responses }: PipelineOutcome,
  resources: readonly JsonObject[],
  full: boolean,
): JsonObject {
  const references = new Map(
    resources.map(referenceTo).map((one) => [sortKey(one), one]),
  );
  const outputs = responses.flatMap(({ response: { output }, step }) =>
    output === undefined ? [] : [{ step, output }],
  );
  const status: JsonObject = {
    appliedResourceRefs: [...references]
      .toSorted(([a], [b]) => compare(a, b))
      .map(([, reference]) => reference),
    conditions: [
      condition("Succeeded", "True", "PipelineSuccess"),
      condition("ValidPipeline", "True", "ValidPipeline"),
      RECONCILED,
    ],
    ...(outputs.length > 0 && { pipeline: outputs }),
  };
  const written = {
    where: operation.root.where,
    value: withExactIntegers(operation),
  };
  const spec = findPipeline(written, operation)?.spec.value;
  return {
    apiVersion: operation.apiVersion,
    // A CronOperation or WatchOperation also creates an Operation.
    kind: "Operation",
    metadata: operationMetadata(operation, full),
    ...(full && { spec: objectOrEmpty(spec) }),
    status,
  };
}

/** A CronOperation or WatchOperation gives its Operations the metadata of its template. */
function operationMetadata(
  { kind, name, root }: KubernetesObject,
  full: boolean,
): JsonObject {
  const source =
    kind === "Operation" ? root : path(root, "spec", "operationTemplate");
  const metadata = objectOrEmpty(member(source, "metadata").value);
  const { annotations, labels } = metadata;
  return full
    ? { ...without(metadata, "managedFields"), name }
    : { ...(annotations && { annotations }), ...(labels && { labels }), name };
}

function sortKey(reference: JsonObject): string {
  return ["apiVersion", "kind", "namespace", "name"]
    .map((field) => textOrEmpty(reference[field]))
    .join("");
}

function referenceTo({ apiVersion, kind, metadata }: JsonObject): JsonObject {
  const { name, namespace } = objectOrEmpty(metadata);
  return {
    apiVersion: apiVersion ?? null,
    kind: kind ?? null,
    ...(namespace !== undefined && { namespace }),
    name: name ?? null,
  };
}
