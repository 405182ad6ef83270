/** Defaulting, pruning and validation of a custom resource, as the API server does them. */
import { isDeepStrictEqual } from "node:util";

import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { appendFieldPath } from "../../../util/formats/field-path.js";
import { isJsonObject } from "../../../util/formats/json.js";
import { fieldList, objectOrEmpty } from "../../files/objects/fields.js";
import { valueAt } from "../overrides.js";
import { type FieldError, fieldError } from "./field-error.js";
import { itemKeyOf, validateValue } from "./value-validation.js";

/**
 * Applies defaults to parents before their children, so that a default value gets nested defaults
 * too.
 * @param keepsNull keep a null that has no default, as server-side apply does
 */
export function withDefaults(
  value: JsonValue,
  schema: JsonObject,
  keepsNull = false,
): JsonValue {
  if (Array.isArray(value)) {
    const { items } = schema;
    if (!isJsonObject(items)) return value;
    return value.map((item) =>
      withDefaults(valueOrDefault(item, items) ?? null, items, keepsNull),
    );
  }
  if (!isJsonObject(value)) return value;
  const declared = Object.keys(objectOrEmpty(schema["properties"]));
  const names = [...new Set([...Object.keys(value), ...declared])];
  return Object.fromEntries(
    names.flatMap((name) => {
      const given = Object.hasOwn(value, name) ? value[name] : undefined;
      const inner = fieldSchema(schema, name);
      const found = inner === null ? given : valueOrDefault(given, inner);
      if (found !== undefined)
        return [[name, withDefaults(found, inner ?? {}, keepsNull)]];
      return keepsNull && given === null ? [[name, null]] : [];
    }),
  );
}

/** Null is treated as absent, unless the schema is nullable. */
function valueOrDefault(
  value: JsonValue | undefined,
  schema: JsonObject,
): JsonValue | undefined {
  const isAbsent =
    value === undefined || (value === null && schema["nullable"] !== true);
  return isAbsent ? schema["default"] : value;
}

export interface Checked {
  /** The value without its unknown fields. */
  readonly pruned: JsonValue;
  /** The paths of the unknown fields that server-side apply rejects. */
  readonly unknown: readonly string[];
  /** The paths of the unknown fields that it accepts, and that the API server then prunes. */
  readonly dropped: readonly string[];
  /** CEL rules and formats are not checked. */
  readonly errors: readonly FieldError[];
  /** The paths of the values with another rule that could not be evaluated. */
  readonly unchecked: readonly string[];
  /** The embedded resources, whose type and metadata have rules of their own. */
  readonly embedded: readonly { at: string; resource: JsonObject }[];
}

/** A position in the value that is checked. */
interface Position {
  /** The path; empty for a whole resource. */
  readonly at: string;
  /** The value that the API server has accepted here before, if any. */
  readonly accepted: JsonValue | undefined;
  /** Whether a parent preserves unknown fields. Server-side apply then accepts them at any depth. */
  readonly isBelowOpen: boolean;
}

/**
 * @param at the value's path; empty for a whole resource
 * @param accepted the stored value. Unchanged parts stay valid under a stricter schema (ratcheting).
 */
export function check(
  value: JsonValue,
  schema: JsonObject,
  at: string,
  accepted?: JsonValue,
): Checked {
  const unknown = new Set<string>();
  const dropped = new Set<string>();
  // The items of a list share a path, so their errors may be equal.
  const errors = new Map<string, FieldError>();
  const unchecked = new Set<string>();
  const embedded: { at: string; resource: JsonObject }[] = [];

  function visit(
    value: JsonValue,
    schema: JsonObject,
    position: Position,
  ): JsonValue {
    const isBelowOpen = position.isBelowOpen || schema[PRESERVE] === true;
    const parent = { ...position, isBelowOpen };
    let pruned = value;
    if (Array.isArray(value)) pruned = visitItems(value, schema, parent);
    else if (isJsonObject(value)) pruned = visitFields(value, schema, parent);
    if (isDeepStrictEqual(pruned, position.accepted)) return pruned;
    const label = position.at || "the object";
    const validation = validateValue(pruned, schema);
    if (validation.kind === "invalid") {
      const message = label + validation.message;
      errors.set(message, { fields: [position.at], message });
    }
    if (validation.kind === "unchecked") unchecked.add(label);
    return pruned;
  }

  function visitItems(
    list: JsonValue[],
    schema: JsonObject,
    parent: Position,
  ): JsonValue {
    const own = itemSchema(schema);
    if (own === null) return list;
    const acceptedItem = correlate(list, parent.accepted, schema);
    const at = `${parent.at}[]`;
    return list.map((item) =>
      visit(item, own, { ...parent, at, accepted: acceptedItem(item) }),
    );
  }

  function visitFields(
    object: JsonObject,
    schema: JsonObject,
    parent: Position,
  ): JsonValue {
    const isEmbedded = schema["x-kubernetes-embedded-resource"] === true;
    if (isEmbedded && parent.at !== "")
      embedded.push({ at: parent.at, resource: object });
    const isResource = isEmbedded || parent.at === "";
    const declaresFields =
      isResource || Object.keys(objectOrEmpty(schema["properties"])).length > 0;
    const rejectsUnknown =
      isClosed(schema) || (declaresFields && !parent.isBelowOpen);
    return Object.fromEntries(
      Object.entries(object).flatMap(([name, field]) => {
        if (isResource && RESOURCE_FIELDS.includes(name))
          return [[name, field]];
        const inner = fieldSchema(schema, name);
        const at = appendFieldPath(parent.at, name);
        const accepted = valueAt(parent.accepted, [name]);
        if (inner !== null)
          return [[name, visit(field, inner, { ...parent, at, accepted })]];
        if (keepsUnknownFields(schema)) return [[name, field]];
        (rejectsUnknown ? unknown : dropped).add(at);
        return [];
      }),
    );
  }

  const pruned = visit(value, schema, { at, accepted, isBelowOpen: false });
  return {
    pruned,
    unknown: [...unknown],
    dropped: [...dropped],
    errors: [...errors.values()],
    unchecked: [...unchecked],
    embedded,
  };
}

/** Reports the paths of {@link Checked.unchecked}. */
export function uncheckedNote(
  subject: string,
  paths: readonly string[],
): string {
  return `unchecked: the schema of ${subject} has a rule for ${fieldList(paths)} that cannot be evaluated without the API server`;
}

const PRESERVE = "x-kubernetes-preserve-unknown-fields";
/** The schema of a value that may have any content. */
export const OPEN = { [PRESERVE]: true };
/**
 * Stands for the missing schema of a value under `additionalProperties: true`. The value may have
 * any type, but every object in it loses all its fields, even if the parent preserves unknown ones.
 */
const SCHEMALESS = { nullable: true };
export const RESOURCE_FIELDS = ["apiVersion", "kind", "metadata"];

/** Returns a function that finds an item's stored form. An atomic list is compared as a whole. */
function correlate(
  list: readonly JsonValue[],
  stored: JsonValue | undefined,
  schema: JsonObject,
): (item: JsonValue) => JsonValue | undefined {
  if (isDeepStrictEqual(list, stored)) return (item) => item;
  const keyOf = itemKeyOf(schema);
  if (keyOf === null || !Array.isArray(stored)) return () => undefined;
  const byKey = new Map(stored.map((item) => [keyOf(item), item]));
  return (item) => byKey.get(keyOf(item));
}

/** The value in the cluster before an apply. */
export interface Stored {
  readonly value: JsonValue | undefined;
  /** False if it may come from a handwritten file, which the API server has not validated. */
  readonly isAccepted: boolean;
}

/** Checks what server-side apply makes of a custom resource, or of a part of it. */
export function checkApplied(
  value: JsonObject,
  stored: Stored,
  schema: JsonObject,
  at: string,
): Checked {
  const filled = withDefaults(value, schema, true);
  const accepted = stored.isAccepted ? stored.value : undefined;
  const checked = check(filled, schema, at, accepted);
  const emptied = emptiedObjects(filled, stored.value, schema, at).map((path) =>
    fieldError(
      path,
      "removing the last field of an object makes it null; omit the object, or keep one field",
    ),
  );
  return { ...checked, errors: [...checked.errors, ...emptied] };
}

/** Server-side apply turns an object into null when it removes all its fields. */
function emptiedObjects(
  value: JsonValue,
  stored: JsonValue | undefined,
  schema: JsonObject,
  at: string,
): string[] {
  if (!isJsonObject(value) || !isJsonObject(stored)) return [];
  return Object.entries(value).flatMap(([name, field]) => {
    const inner = fieldSchema(schema, name);
    if (inner === null || !Object.hasOwn(stored, name)) return [];
    const path = appendFieldPath(at, name);
    const isEmptied =
      isJsonObject(field) &&
      Object.keys(field).length === 0 &&
      Object.keys(objectOrEmpty(stored[name])).length > 0;
    if (inner["x-kubernetes-map-type"] === "atomic") return [];
    const canBeNull =
      inner["nullable"] === true || "default" in inner || !("type" in inner);
    return isEmptied && !canBeNull
      ? [path]
      : emptiedObjects(field, stored[name], inner, path);
  });
}

/** Transforms a schema and the schemas of all its fields and items. */
export function mapSchema(
  schema: JsonObject,
  transform: (part: JsonObject) => JsonObject,
): JsonObject {
  const { additionalProperties, items, properties } = schema;
  const mapped = { ...schema };
  if (isJsonObject(items)) mapped["items"] = mapSchema(items, transform);
  if (isJsonObject(additionalProperties))
    mapped["additionalProperties"] = mapSchema(additionalProperties, transform);
  if (isJsonObject(properties))
    mapped["properties"] = Object.fromEntries(
      Object.entries(properties).map(([name, part]) => [
        name,
        mapSchema(objectOrEmpty(part), transform),
      ]),
    );
  return transform(mapped);
}

/** Returns the schema of a field, or null if the schema does not declare it. */
export function fieldSchema(
  schema: JsonObject,
  name: string,
): JsonObject | null {
  const properties = objectOrEmpty(schema["properties"]);
  if (Object.hasOwn(properties, name)) return objectOrEmpty(properties[name]);
  const others = schema["additionalProperties"];
  if (others === true) return SCHEMALESS;
  return isJsonObject(others) ? others : null;
}

/** Returns the schema of a list's items, or null if the schema declares none. */
export function itemSchema(schema: JsonObject): JsonObject | null {
  if (schema === SCHEMALESS) return SCHEMALESS;
  const { items } = schema;
  if (!isJsonObject(items)) return null;
  return schema[PRESERVE] ? { ...items, [PRESERVE]: true } : items;
}

export function keepsUnknownFields(schema: JsonObject): boolean {
  return schema[PRESERVE] === true && !isClosed(schema);
}

function isClosed(schema: JsonObject): boolean {
  return schema["additionalProperties"] === false;
}
