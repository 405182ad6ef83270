/**
 * The XR fields that Crossplane manages. They are in `spec` in a legacy XR, and in
 * `spec.crossplane` otherwise.
 */
import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import {
  objectOrEmpty,
  optionalText,
  path,
} from "../../files/objects/fields.js";
import type { KubernetesObject } from "../../files/objects/kubernetes-object.js";

export const OWN_FIELDS = [
  "compositionRef",
  "compositionSelector",
  "compositionRevisionRef",
  "compositionRevisionSelector",
  "compositionUpdatePolicy",
  "resourceRefs",
];

/** The fields that only a legacy XR has. */
export const LEGACY_FIELDS = ["claimRef", "writeConnectionSecretToRef"];

/** The fields that only Crossplane 1 manages, which an exported legacy XR may still have. */
export const CROSSPLANE_1_FIELDS = [
  "environmentConfigRefs",
  "publishConnectionDetailsTo",
];

/** Crossplane's default `compositionUpdatePolicy`. */
export const DEFAULT_UPDATE_POLICY = "Automatic";

/** Whether an XR is a legacy one, as in Crossplane 1, which may have a claim and connection details. */
export interface XrStyle {
  readonly isLegacy: boolean;
  /** Also true if nothing tells, as for a cluster-scoped XR from Git without its XRD. */
  readonly mayBeLegacy: boolean;
}

/** An XR or an Operation, with its style. */
export interface FoundXr extends XrStyle {
  readonly xr: KubernetesObject;
}

/** @param definition the XRD; without it, the location of Crossplane's fields decides */
export function styleOf(
  xr: JsonObject,
  definition: KubernetesObject | null = null,
): XrStyle {
  if (definition !== null) {
    const isLegacy = isLegacyDefinition(definition);
    return { isLegacy, mayBeLegacy: isLegacy };
  }
  const spec = objectOrEmpty(xr["spec"]);
  if ("crossplane" in spec) return { isLegacy: false, mayBeLegacy: false };
  const isLegacy = [...OWN_FIELDS, "claimRef"].some((name) => name in spec);
  const { namespace } = objectOrEmpty(xr["metadata"]);
  return { isLegacy, mayBeLegacy: isLegacy || !namespace };
}

export function isLegacyDefinition(definition: KubernetesObject): boolean {
  return scopeOf(definition) === "LegacyCluster";
}

/** The `spec.scope` of an XRD. */
export function scopeOf({ apiVersion, root }: KubernetesObject): string {
  const implied = apiVersion.endsWith("/v1") ? "LegacyCluster" : "Namespaced";
  return optionalText(path(root, "spec", "scope")) || implied;
}

/** @param style by default, the style that the XR's own fields show */
export function ownFieldsOf(
  xr: JsonObject,
  { isLegacy }: Pick<XrStyle, "isLegacy"> = styleOf(xr),
): JsonObject {
  const spec = objectOrEmpty(xr["spec"]);
  return isLegacy ? spec : objectOrEmpty(spec["crossplane"]);
}

export function withOwnFields(
  spec: JsonValue | undefined,
  isLegacy: boolean,
  fields: JsonObject,
): JsonObject {
  const all = objectOrEmpty(spec);
  const own = { ...ownFieldsOf({ spec: all }, { isLegacy }), ...fields };
  return isLegacy ? own : { ...all, crossplane: own };
}
