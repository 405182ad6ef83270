import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { quoted } from "../../common/errors.js";
import { COMPOSITE_LABEL, generatedName } from "../../function/index.js";
import { RenderError } from "../pipeline/error.js";
import { objectOrEmpty, textOrEmpty, without } from "../files/fields.js";
import type { KubernetesObject } from "../files/kubernetes-object.js";
import { isJsonObject } from "../../util/formats/json.js";
import {
  isName,
  NAME_RULE,
  rootNameOf,
  uidOf,
} from "../pipeline/xr/identity.js";
import { nonStringKeys } from "./metadata.js";
import { RESOURCE_NAME_ANNOTATION } from "../pipeline/observed.js";

const CLAIM_LABELS = [
  "crossplane.io/claim-namespace",
  "crossplane.io/claim-name",
];

/** Objects in the RBAC group may have colons in their names. */
const RBAC = /^rbac\.authorization\.k8s\.io\//u;

/**
 * Returns a desired composed resource as Crossplane applies it: with its name, labels and owner.
 * @param observed the existing resource, whose name and namespace are kept
 * @throws RenderError desired-invalid
 */
export function composedResource(
  name: string,
  desired: JsonObject = {},
  xr: KubernetesObject,
  observed: KubernetesObject | undefined,
): JsonObject {
  for (const field of ["apiVersion", "kind"]) {
    const value = desired[field];
    if (typeof value === "string" && value !== "") continue;
    throw new RenderError(
      "desired-invalid",
      `the pipeline desires a composed resource ${quoted(name)} without ${field}`,
    );
  }
  const metadata = without(objectOrEmpty(desired["metadata"]), "managedFields");
  if (observed !== undefined) keepNames(metadata, observed);

  const root = rootNameOf(xr);
  if (textOrEmpty(metadata["name"]) === "") {
    const prefix = textOrEmpty(metadata["generateName"]) || `${root}-`;
    metadata["generateName"] = prefix;
    metadata["name"] = generatedName(prefix, uidOf(xr), name);
  }
  checkName(name, textOrEmpty(metadata["name"]), desired["apiVersion"]);
  if (xr.namespace !== "") metadata["namespace"] = xr.namespace;
  return {
    // Crossplane does not apply a composed resource's status.
    ...without(desired, "status"),
    metadata: {
      ...metadata,
      annotations: {
        ...stringMap(metadata["annotations"]),
        [RESOURCE_NAME_ANNOTATION]: name,
      },
      labels: {
        ...stringMap(metadata["labels"]),
        [COMPOSITE_LABEL]: root,
        ...claimLabels(xr),
      },
      ownerReferences: ownerReferences(name, metadata, xr),
    },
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
  const mayHaveColons = RBAC.test(textOrEmpty(apiVersion));
  if (isName(mayHaveColons ? name.replaceAll(":", "") : name)) return;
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

/** Copies the XR's claim name and claim namespace labels, if it has both. */
function claimLabels({ labels }: KubernetesObject): JsonObject {
  const found = CLAIM_LABELS.map((label) => labels.get(label) ?? "");
  if (found.includes("")) return {};
  return Object.fromEntries(
    CLAIM_LABELS.map((label, i) => [label, found[i] ?? ""]),
  );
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
