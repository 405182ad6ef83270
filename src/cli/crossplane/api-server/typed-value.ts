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

const MAP_KEYS = "x-kubernetes-list-map-keys";

/**
 * Returns the errors that fail every apply to an object, whichever fields the patch has.
 * @param value the stored value, with its defaults
 * @param isInAtomicList whether validation compares an enclosing list with its stored form as a whole
 */
export function conversionErrors(
  value: JsonValue,
  schema: JsonObject,
  at: string,
  isInAtomicList = false,
): FieldError[] {
  if (value === null) return [];
  const actual = Array.isArray(value) ? "array" : typeof value;
  if (!isConvertible(actual, schema))
    return [
      fieldError(at, `got ${actual}, want ${textOrEmpty(schema["type"])}`),
    ];
  if (Array.isArray(value))
    return value.flatMap((item) => [
      ...keyErrors(item, schema, `${at}[]`, isInAtomicList),
      ...conversionErrors(
        item,
        itemSchema(schema) ?? {},
        `${at}[]`,
        isInAtomicList || !(MAP_KEYS in schema),
      ),
    ]);
  if (!isJsonObject(value)) return [];
  return Object.entries(value).flatMap(([name, field]) =>
    conversionErrors(
      field,
      fieldSchema(schema, name) ?? {},
      appendFieldPath(at, name),
      isInAtomicList,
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

/**
 * The conversion needs one of a map list's keys in each item. Validation needs all of them to find
 * the item's stored form, without which it rejects the missing key as a new error.
 */
function keyErrors(
  item: JsonValue,
  listSchema: JsonObject,
  at: string,
  isInAtomicList: boolean,
): FieldError[] {
  const keys = listSchema[MAP_KEYS];
  if (!Array.isArray(keys) || !isJsonObject(item)) return [];
  const missing = keys
    .map(textOrEmpty)
    .filter((name) => !Object.hasOwn(item, name));
  const isTolerated = isInAtomicList && missing.length < keys.length;
  return missing.length === 0 || isTolerated
    ? []
    : [fieldError(at, `missing the list's key ${fieldList(missing)}`)];
}
