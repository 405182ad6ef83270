import type { JsonObject } from "@bufbuild/protobuf";

import { quoted } from "../../common/errors.js";
import { objectOrEmpty, without } from "../files/fields.js";
import { findPipeline } from "../files/pipeline.js";
import { asWritten } from "../files/rounded.js";
import { RenderError } from "./error.js";
import type { RenderInputs } from "./inputs.js";
import type { PipelineOutcome } from "./pipeline.js";
import { compare } from "./requirements.js";
import { warnAboutResources } from "./warnings.js";

/**
 * The Operation with what its steps put out, and the resources that Crossplane would apply, in order
 * of their names in the pipeline.
 * @param full with the Operation's spec and metadata, instead of just its name
 * @throws RenderError desired-invalid
 */
export function operationResources(
  { xr: operation, pool }: RenderInputs,
  { desired, outputs }: PipelineOutcome,
  full: boolean,
): JsonObject[] {
  const applied = Object.keys(desired.resources)
    .toSorted(compare)
    .map((name) => ({
      name,
      ...appliedResource(name, desired.resources[name]?.resource),
    }));
  warnAboutResources(
    new Map(applied.map((one) => [one.name, one.resource])),
    pool.say,
  );
  const { apiVersion, name, object, root } = operation;
  const status: JsonObject = {
    appliedResourceRefs: applied.map(({ reference }) => reference),
    ...(outputs.length > 0 && {
      pipeline: outputs.map(({ step, output }) => ({ step, output })),
    }),
  };
  const written = { where: root.where, value: asWritten(operation) };
  const metadata = full
    ? without(objectOrEmpty(object["metadata"]), "managedFields")
    : { name };
  const spec = findPipeline(written, operation)?.spec.value;
  return [
    {
      apiVersion,
      // That is what the other kinds make.
      kind: "Operation",
      metadata,
      ...(full && { spec: objectOrEmpty(spec) }),
      status,
    },
    ...applied.map(({ resource }) => resource),
  ];
}

/** Crossplane applies it as it is: nobody gives it a name. */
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
