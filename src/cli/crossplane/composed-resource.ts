import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { quoted } from "../../common/errors.js";
import { generatedName } from "../../function/index.js";
import { RenderError } from "./error.js";
import { objectOrEmpty, textOrEmpty, without } from "../files/fields.js";
import type { KubernetesObject } from "../files/kubernetes-object.js";
import { isJsonObject } from "../../util/formats/json.js";
import {
  isResourceName,
  NAME_RULE,
  rootNameOf,
  uidOf,
} from "./xr/identity.js";
import { nonStringKeys } from "./api-server/metadata.js";
import { RESOURCE_NAME_ANNOTATION } from "./observed.js";
import type { RenderInputs } from "../pipeline/inputs.js";
import { composedLabels } from "./overrides.js";

/**
 * Returns a desired composed resource as Crossplane sends it to the API server: with its name,
 * labels and owner.
 * @throws RenderError desired-invalid
 */
export function composedResource(
  name: string,
  desired: JsonObject = {},
  { observed, observedXr, xr }: RenderInputs,
): JsonObject {
  for (const field of ["apiVersion", "kind"]) {
    const value = desired[field];
    if (typeof value === "string" && value !== "") continue;
    throw new RenderError(
      "desired-invalid",
      `the pipeline desires a composed resource ${quoted(name)} without ${field}`,
    );
  }
  const metadata = { ...objectOrEmpty(desired["metadata"]) };
  const existing = observed.get(name);
  if (existing !== undefined) keepNames(metadata, existing);

  if (textOrEmpty(metadata["name"]) === "") {
    const prefix =
      textOrEmpty(metadata["generateName"]) || `${rootNameOf(xr)}-`;
    metadata["generateName"] = prefix;
    metadata["name"] = generatedName(prefix, uidOf(xr), name);
  }
  checkName(name, textOrEmpty(metadata["name"]), desired["apiVersion"]);
  if (xr.namespace !== "") metadata["namespace"] = xr.namespace;
  return {
    ...desired,
    metadata: {
      ...metadata,
      annotations: {
        ...stringMap(metadata["annotations"]),
        [RESOURCE_NAME_ANNOTATION]: name,
      },
      labels: {
        ...stringMap(metadata["labels"]),
        ...composedLabels(observedXr),
      },
      ownerReferences: ownerReferences(name, metadata, xr),
    },
  };
}

/** Removes the fields of a composed resource that are never stored as they were sent. */
export function printedResource(sent: JsonObject): JsonObject {
  return {
    ...without(sent, "status"),
    metadata: without(objectOrEmpty(sent["metadata"]), "managedFields"),
  };
}

/** Crossplane discards the whole map if one value is not a string. */
function stringMap(map: JsonValue | undefined): JsonObject {
  return nonStringKeys(map).length === 0 ? objectOrEmpty(map) : {};
}

function checkName(
  resourceName: string,
  name: string,
  apiVersion: JsonValue | undefined,
): void {
  if (isResourceName(name, textOrEmpty(apiVersion))) return;
  throw new RenderError(
    "desired-invalid",
    `the composed resource ${quoted(resourceName)} is named ${quoted(name, 260)}, expected ${NAME_RULE}`,
  );
}

/** An existing resource keeps its name, namespace and generateName. */
function keepNames(metadata: JsonObject, { root }: KubernetesObject): void {
  const observed = objectOrEmpty(objectOrEmpty(root.value)["metadata"]);
  for (const field of ["name", "namespace", "generateName"]) {
    const value = observed[field];
    if (value === undefined) Reflect.deleteProperty(metadata, field);
    else metadata[field] = value;
  }
}

function ownerReferences(
  name: string,
  metadata: JsonObject,
  xr: KubernetesObject,
): JsonValue[] {
  const uid = uidOf(xr);
  const existing = metadata["ownerReferences"];
  const others = (Array.isArray(existing) ? existing : []).filter(
    (owner) => isJsonObject(owner) && owner["uid"] !== uid,
  );
  if (
    others.some((owner) => isJsonObject(owner) && owner["controller"] === true)
  ) {
    throw new RenderError(
      "desired-invalid",
      `the composed resource ${quoted(name)} has a controller other than the composite resource`,
    );
  }
  const ours = {
    apiVersion: xr.apiVersion,
    kind: xr.kind,
    name: xr.name,
    uid,
    controller: true,
    blockOwnerDeletion: true,
  };
  return [...others, ours];
}
