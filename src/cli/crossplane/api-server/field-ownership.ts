/** Server-side apply removes only the fields that no other field manager owns. */
import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { isJsonObject } from "../../../util/formats/json.js";
import { objectOrEmpty, textOrEmpty } from "../../files/objects/fields.js";
import { valueAt } from "../overrides.js";
import { fieldSchema } from "./structural-schema.js";
import { itemKeyOf } from "./value-validation.js";

/** The prefix of the field manager with which Crossplane applies composed resources. */
const COMPOSED_MANAGER = "apiextensions.crossplane.io/composed";

/**
 * Returns the fields of a composed resource that may stay when Crossplane stops applying them.
 * Returns null if the file does not tell, as without `kubectl get --show-managed-fields`.
 */
export function fieldsOfOthers(existing: JsonObject): JsonObject | null {
  const entries = valueAt(existing, ["metadata", "managedFields"]);
  const managers = Array.isArray(entries) ? entries.map(objectOrEmpty) : [];
  const own = managers.find(
    ({ apiVersion, manager }) =>
      textOrEmpty(manager).startsWith(COMPOSED_MANAGER) &&
      apiVersion === existing["apiVersion"],
  );
  if (own === undefined) return null;
  const setOf = ({ fieldsV1 }: JsonObject): JsonObject =>
    objectOrEmpty(fieldsV1);
  const others = managers.filter((one) => one !== own).map(setOf);
  return objectOrEmpty(remainderOf(existing, setOf(own), others));
}

/**
 * Merges an applied value into the fields that stay. Objects, map lists and sets are merged, and
 * null leaves them unchanged. Any other value replaces the stored one.
 */
export function applyTo(
  remaining: JsonValue | undefined,
  applied: JsonValue,
  schema: JsonObject,
): JsonValue {
  const isAtomic = schema["x-kubernetes-map-type"] === "atomic";
  if (isJsonObject(remaining) && !isAtomic) {
    if (!isJsonObject(applied)) return applied ?? remaining;
    const fields = Object.entries(applied).map(([name, value]) => {
      const inner = fieldSchema(schema, name) ?? {};
      return [name, applyTo(valueAt(remaining, [name]), value, inner)] as const;
    });
    return { ...remaining, ...Object.fromEntries(fields) };
  }
  const keyOf = itemKeyOf(schema);
  if (!Array.isArray(remaining) || keyOf === null) return applied;
  if (!Array.isArray(applied)) return applied ?? remaining;
  const items = objectOrEmpty(schema["items"]);
  const byKey = new Map(remaining.map((item) => [keyOf(item), item]));
  const appliedKeys = new Set(applied.map(keyOf));
  return [
    ...applied.map((item) => applyTo(byKey.get(keyOf(item)), item, items)),
    ...remaining.filter((item) => !appliedKeys.has(keyOf(item))),
  ];
}

/**
 * Removes the parts of a value that only one manager owns. Returns undefined if nothing remains.
 * @param own that manager's set of fields at this value, in the FieldsV1 format
 * @param others the sets of the other managers that own any part of the value
 */
function remainderOf(
  value: JsonValue,
  own: JsonValue | undefined,
  others: readonly JsonObject[],
): JsonValue | undefined {
  if (!isJsonObject(own)) return value;
  // Items are rarely shared, so a list that another manager owns any part of is kept whole.
  if (!isJsonObject(value)) return others.length > 0 ? value : undefined;
  const fields = Object.entries(value).flatMap(([name, field]) => {
    const key = `f:${name}`;
    const shared = others
      .map((set) => set[key])
      .filter((set) => isJsonObject(set));
    const remainder = remainderOf(field, own[key], shared);
    return remainder === undefined ? [] : [[name, remainder] as const];
  });
  return fields.length === 0 ? undefined : Object.fromEntries(fields);
}
