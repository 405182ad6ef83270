/**
 * The fields of a desired resource that have no effect, whatever a function sets them to. `render`
 * and `module run` apply them and warn, and `module compare` does not report them as changes.
 */
import { isDeepStrictEqual } from "node:util";

import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { quoted } from "../../common/errors.js";
import { COMPOSITE_LABEL } from "../../function/index.js";
import { appendFieldPath } from "../../util/formats/field-path.js";
import { isJsonObject } from "../../util/formats/json.js";
import { objectOrEmpty, textOrEmpty } from "../files/objects/fields.js";
import { RESOURCE_NAME_ANNOTATION } from "./ownership.js";

export interface Override {
  readonly path: readonly string[];
  /** The value that the field has in the cluster, if it is known. */
  readonly actual: JsonValue | undefined;
  readonly reason: string;
}

const CLAIM_LABELS = [
  "crossplane.io/claim-namespace",
  "crossplane.io/claim-name",
];

/**
 * The overrides of the API server, which also apply to an Operation's resources.
 * @param existing the object in the cluster, if there is one
 */
export function serverOverrides(existing: JsonObject | undefined): Override[] {
  const override = (path: string[], reason: string): Override => ({
    path,
    actual: valueAt(existing, path),
    reason,
  });
  return [
    override(["status"], "only the resource's controller sets its status"),
    ...["creationTimestamp", "generation", "selfLink"].map((field) =>
      override(["metadata", field], "the API server sets it"),
    ),
  ];
}

/**
 * The overrides of Crossplane for a composed resource. An empty `actual` removes the field.
 * @param name the resource's name in the pipeline
 * @param xr the XR as functions see it
 */
export function crossplaneOverrides(
  name: string,
  xr: JsonObject,
  observed: JsonObject | undefined,
): Override[] {
  const overrides: Override[] = [];
  const add = (path: string[], actual: string, reason: string): void => {
    overrides.push({ path: ["metadata", ...path], actual, reason });
  };
  const existing = objectOrEmpty(observed?.["metadata"]);
  const existingName = textOrEmpty(existing["name"]);
  if (existingName !== "") {
    const reason = `an existing resource keeps its name, ${quoted(existingName, 260)}`;
    add(["name"], existingName, reason);
    add(["generateName"], textOrEmpty(existing["generateName"]), reason);
  }
  const xrNamespace = textOrEmpty(valueAt(xr, ["metadata", "namespace"]));
  const namespace = xrNamespace || textOrEmpty(existing["namespace"]);
  if (namespace !== "" || existingName !== "")
    add(
      ["namespace"],
      namespace,
      xrNamespace === ""
        ? `an existing resource keeps its namespace, ${quoted(namespace)}`
        : `a namespaced XR composes only in its own namespace, ${quoted(namespace)}`,
    );
  for (const [key, value] of Object.entries(composedLabels(xr)))
    add(["labels", key], value, `Crossplane sets it to ${quoted(value)}`);
  add(
    ["annotations", RESOURCE_NAME_ANNOTATION],
    name,
    "Crossplane sets it to the resource's name in the pipeline",
  );
  return overrides;
}

/**
 * The labels that Crossplane copies from an XR to its composed resources. It copies the claim's
 * labels only if the XR has both.
 * @param xr the XR as functions see it
 */
function composedLabels(xr: JsonObject): Record<string, string> {
  const labelOf = (key: string): string =>
    textOrEmpty(valueAt(xr, ["metadata", "labels", key]));
  const hasClaim = CLAIM_LABELS.every((key) => labelOf(key) !== "");
  const keys = [COMPOSITE_LABEL, ...(hasClaim ? CLAIM_LABELS : [])];
  return Object.fromEntries(keys.map((key) => [key, labelOf(key)]));
}

/** Returns a nested member, or undefined if a parent is absent or not an object. */
export function valueAt(
  root: JsonValue | undefined,
  path: readonly string[],
): JsonValue | undefined {
  let value = root;
  for (const name of path) {
    if (!isJsonObject(value) || !Object.hasOwn(value, name)) return undefined;
    value = value[name];
  }
  return value;
}

/** Formats a path of member names, such as `metadata.labels["example.org/team"]`. */
export function pathText(path: readonly (number | string)[]): string {
  return path.reduce<string>((text, name) => appendFieldPath(text, name), "");
}

/**
 * Returns the paths at which `desired` sets a value that `actual` does not have. Typed models
 * serialize unset fields as null or as a zero value, so those are not counted as set.
 * @param at the path of both values
 */
export function unmetPaths(
  desired: JsonValue | undefined,
  actual: JsonValue | undefined,
  at: string,
): string[] {
  if (isJsonObject(desired))
    return Object.entries(desired).flatMap(([name, value]) =>
      unmetPaths(value, valueAt(actual, [name]), appendFieldPath(at, name)),
    );
  if (desired === undefined || desired === null || desired === "") return [];
  const isZero = Array.isArray(desired) ? desired.length === 0 : !desired;
  if (isZero && actual === undefined) return [];
  return isDeepStrictEqual(desired, actual) ? [] : [at];
}
