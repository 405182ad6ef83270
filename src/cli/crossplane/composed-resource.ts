/** The desired resources as Crossplane sends them to the API server. */
import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { quoted } from "../../common/errors.js";
import { generatedName } from "../../function/index.js";
import type { State } from "../../gen/run_function_pb.js";
import { compare } from "../common/compare-strings.js";
import { RenderError } from "./error.js";
import { objectOrEmpty, textOrEmpty } from "../files/objects/fields.js";
import type { KubernetesObject } from "../files/objects/kubernetes-object.js";
import { isJsonObject } from "../../util/formats/json.js";
import { isResourceName, NAME_RULE, rootNameOf, uidOf } from "./xr/identity.js";
import { nonStringKeys } from "./api-server/metadata.js";
import { crossplaneOverrides, type Override, valueAt } from "./overrides.js";
import type { Reconcile, ResourcesByName } from "./reconcile.js";

/**
 * Returns the desired resources as Crossplane sends them, sorted by their names in the pipeline.
 * @param onInvalid called for a resource that fails the reconcile, which is then kept as returned;
 * by default, the error is thrown
 * @throws RenderError desired-invalid
 */
export function sentResources(
  reconcile: Reconcile,
  { resources }: State,
  onInvalid?: (error: RenderError, name: string) => void,
): ResourcesByName {
  const prepare = reconcile.isOperation ? appliedResource : composedResource;
  const sent = new Map<string, JsonObject>();
  for (const name of Object.keys(resources).toSorted(compare)) {
    const returned = resources[name]?.resource ?? {};
    try {
      requireFinite(returned);
      sent.set(name, prepare(name, returned, reconcile));
    } catch (thrown) {
      if (!(thrown instanceof RenderError) || !onInvalid) throw thrown;
      onInvalid(thrown, name);
      sent.set(name, returned);
    }
  }
  return sent;
}

/** @throws RenderError desired-invalid */
export function requireFinite(value: JsonValue): void {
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

/** Crossplane applies an Operation's resource unchanged, and generates no name. */
function appliedResource(name: string, resource: JsonObject): JsonObject {
  const { apiVersion, kind, metadata } = resource;
  requireFields(`a resource ${quoted(name)}`, {
    apiVersion,
    kind,
    "metadata.name": objectOrEmpty(metadata)["name"],
  });
  return resource;
}

/** Adds a composed resource's name, namespace, labels and owner. */
function composedResource(
  name: string,
  desired: JsonObject,
  { observed, observedXr, xr }: Reconcile,
): JsonObject {
  const { apiVersion, kind } = desired;
  requireFields(`a composed resource ${quoted(name)}`, { apiVersion, kind });
  const returned = objectOrEmpty(desired["metadata"]);
  const metadata: JsonObject = {
    ...returned,
    annotations: stringMap(returned["annotations"]),
    labels: stringMap(returned["labels"]),
  };
  const sent = { ...desired, metadata };
  const existing = observed.get(name)?.object;
  for (const override of crossplaneOverrides(name, observedXr, existing))
    applyOverride(sent, override);

  if (textOrEmpty(metadata["name"]) === "") {
    const prefix =
      textOrEmpty(metadata["generateName"]) || `${rootNameOf(xr)}-`;
    metadata["generateName"] = prefix;
    metadata["name"] = generatedName(prefix, uidOf(xr), name);
  }
  checkName(name, textOrEmpty(metadata["name"]), apiVersion);
  metadata["ownerReferences"] = ownerReferences(name, metadata, xr);
  return sent;
}

function requireFields(
  subject: string,
  fields: Record<string, JsonValue | undefined>,
): void {
  for (const [field, value] of Object.entries(fields))
    if (textOrEmpty(value) === "")
      throw new RenderError(
        "desired-invalid",
        `the pipeline desires ${subject} without ${field}`,
      );
}

function applyOverride(resource: JsonObject, { actual, path }: Override): void {
  const parent = objectOrEmpty(valueAt(resource, path.slice(0, -1)));
  const field = path.at(-1) ?? "";
  if (actual) parent[field] = actual;
  else Reflect.deleteProperty(parent, field);
}

/** Copies labels or annotations. Crossplane discards the whole map if one value is not a string. */
function stringMap(map: JsonValue | undefined): JsonObject {
  return nonStringKeys(map).length === 0 ? { ...objectOrEmpty(map) } : {};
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
