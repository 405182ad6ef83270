import type { JsonObject } from "@bufbuild/protobuf";

import { quoted } from "../../common/errors.js";
import {
  member,
  objectOrEmpty,
  path,
  textOrEmpty,
  without,
} from "../files/fields.js";
import type { KubernetesObject } from "../files/kubernetes-object.js";
import { findPipeline } from "../files/pipeline.js";
import { withExactIntegers } from "../files/rounded.js";
import { condition, RECONCILED } from "../pipeline/xr/conditions.js";
import { RenderError } from "../pipeline/error.js";
import type { RenderInputs } from "../pipeline/inputs.js";
import type { PipelineOutcome } from "../pipeline/pipeline.js";
import { compare } from "../pipeline/requirements.js";
import { warnAboutResources } from "./warnings.js";

/**
 * Returns the Operation with its step outputs, followed by the resources that Crossplane would
 * apply, sorted by their names in the pipeline.
 * @param full include the Operation's spec and metadata, not just its name, labels and annotations
 * @throws RenderError desired-invalid
 */
export function operationResources(
  inputs: RenderInputs,
  { desired, outputs }: PipelineOutcome,
  full: boolean,
): JsonObject[] {
  const { xr: operation } = inputs;
  const applied = Object.keys(desired.resources)
    .toSorted(compare)
    .map((name) => ({
      name,
      ...appliedResource(name, desired.resources[name]?.resource),
    }));
  warnAboutResources(
    new Map(applied.map((one) => [one.name, one.resource])),
    inputs,
  );
  const references = new Map(
    applied.map(({ reference }) => [sortKey(reference), reference]),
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
    ...(outputs.length > 0 && {
      pipeline: outputs.map(({ step, output }) => ({ step, output })),
    }),
  };
  const written = {
    where: operation.root.where,
    value: withExactIntegers(operation),
  };
  const spec = findPipeline(written, operation)?.spec.value;
  return [
    {
      apiVersion: operation.apiVersion,
      // A CronOperation or WatchOperation also creates an Operation.
      kind: "Operation",
      metadata: operationMetadata(operation, full),
      ...(full && { spec: objectOrEmpty(spec) }),
      status,
    },
    ...applied.map(({ resource }) => resource),
  ];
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

/** Validates a resource of an Operation. Crossplane applies it unchanged and generates no name. */
function appliedResource(
  name: string,
  resource: JsonObject = {},
): { resource: JsonObject; reference: JsonObject } {
  const { apiVersion, kind } = resource;
  const metadata = objectOrEmpty(resource["metadata"]);
  const needed = { apiVersion, kind, "metadata.name": metadata["name"] };
  for (const [field, value] of Object.entries(needed)) {
    if (typeof value === "string" && value !== "") continue;
    throw new RenderError(
      "desired-invalid",
      `the pipeline desires a resource ${quoted(name)} without ${field}`,
    );
  }
  const { namespace } = metadata;
  return {
    resource,
    reference: {
      apiVersion: apiVersion ?? null,
      kind: kind ?? null,
      ...(namespace !== undefined && { namespace }),
      name: metadata["name"] ?? null,
    },
  };
}
