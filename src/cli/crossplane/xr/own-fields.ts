/**
 * The XR fields that Crossplane manages. They are in `spec` in a legacy XR, and in
 * `spec.crossplane` otherwise.
 */
import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { objectOrEmpty } from "../../files/fields.js";

/** Crossplane's default `compositionUpdatePolicy`. */
export const DEFAULT_UPDATE_POLICY = "Automatic";

export function ownFieldsOf(
  spec: JsonValue | undefined,
  isLegacy: boolean,
): JsonObject {
  const all = objectOrEmpty(spec);
  return isLegacy ? all : objectOrEmpty(all["crossplane"]);
}

export function withOwnFields(
  spec: JsonValue | undefined,
  isLegacy: boolean,
  fields: JsonObject,
): JsonObject {
  const own = { ...ownFieldsOf(spec, isLegacy), ...fields };
  return isLegacy ? own : { ...objectOrEmpty(spec), crossplane: own };
}
