/**
 * Server-side apply converts the stored object to its schema's types before it merges a patch. Unlike
 * validation, that conversion does not tolerate unchanged values.
 */
import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { appendFieldPath } from "../../../util/formats/field-path.js";
import { isJsonObject } from "../../../util/formats/json.js";
import { fieldList, textOrEmpty } from "../../files/objects/fields.js";
import { type FieldError, fieldError } from "./field-error.js";
import { fieldSchema, itemSchema } from "./structural-schema.js";

/**
 * Returns the errors that fail every apply to an object, whichever fields the patch has.
 * @param value the stored value, with its defaults
 */
export function conversionErrors(
  value: JsonValue,
  schema: JsonObject,
  at: string,
): FieldError[] {
  if (value === null) return [];
  const actual = Array.isArray(value) ? "array" : typeof value;
  if (!isConvertible(actual, schema))
    return [
      fieldError(at, `got ${actual}, want ${textOrEmpty(schema["type"])}`),
    ];
  if (Array.isArray(value))
    return value.flatMap((item) => [
      ...keyErrors(item, schema, `${at}[]`),
      ...conversionErrors(item, itemSchema(schema) ?? {}, `${at}[]`),
    ]);
  if (!isJsonObject(value)) return [];
  return Object.entries(value).flatMap(([name, field]) =>
    conversionErrors(
      field,
      fieldSchema(schema, name) ?? {},
      appendFieldPath(at, name),
    ),
  );
}

function isConvertible(actual: string, { format, type }: JsonObject): boolean {
  // This includes int-or-string.
  if (type === undefined) return true;
  if (type === "integer") return actual === "number";
  // The conversion treats a string of any other format as an untyped scalar.
  if (type === "string" && format !== undefined && format !== "byte")
    return actual !== "array" && actual !== "object";
  return actual === type;
}

/** An item of a map list needs at least one of the list's keys. */
function keyErrors(
  item: JsonValue,
  listSchema: JsonObject,
  at: string,
): FieldError[] {
  const keys = listSchema["x-kubernetes-list-map-keys"];
  if (!Array.isArray(keys) || !isJsonObject(item)) return [];
  const names = keys.map(textOrEmpty);
  return names.some((name) => Object.hasOwn(item, name))
    ? []
    : [fieldError(at, `missing the list's key ${fieldList(names)}`)];
}
