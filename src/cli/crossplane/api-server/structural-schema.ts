/** Defaulting, pruning and validation of a custom resource, as the API server does them. */
import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import {
  AdmissionError,
  compileConfigSchema,
} from "../../../admission/index.js";
import { appendFieldPath } from "../../../util/formats/field-path.js";
import { isJsonObject } from "../../../util/formats/json.js";
import { objectOrEmpty, textOrEmpty, without } from "../../files/fields.js";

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
  /** The paths of the unknown fields. */
  readonly unknown: readonly string[];
  /** Validation errors, each starting with a path. CEL rules and formats are not checked. */
  readonly errors: readonly string[];
}

/** @param at the value's path */
export function check(
  value: JsonValue,
  schema: JsonObject,
  at: string,
): Checked {
  const unknown = new Set<string>();
  const errors = new Set<string>();

  function visit(value: JsonValue, schema: JsonObject, at: string): JsonValue {
    const pruned = visitChildren(value, schema, at);
    const isAllowedNull = value === null && schema["nullable"] === true;
    const error = isAllowedNull ? null : validatorOf(schema)(pruned);
    // The error starts with a JSON pointer, which is "/" for the value itself.
    if (error !== null)
      errors.add(`${at || "the object"}${error.replace(/^\/:/u, ":")}`);
    if (hasDuplicateKeys(pruned, schema))
      errors.add(`${at}: two items have the same key`);
    return pruned;
  }

  function visitChildren(
    value: JsonValue,
    schema: JsonObject,
    at: string,
  ): JsonValue {
    const { items } = schema;
    if (Array.isArray(value) && isJsonObject(items))
      return value.map((item) => visit(item, items, `${at}[]`));
    if (!isJsonObject(value)) return value;
    return Object.fromEntries(
      Object.entries(value).flatMap(([name, field]) => {
        const inner = fieldSchema(schema, name);
        if (isEmbeddedField(schema, name)) return [[name, field]];
        if (inner !== null)
          return [[name, visit(field, inner, appendFieldPath(at, name))]];
        if (keepsUnknownFields(schema)) return [[name, field]];
        unknown.add(appendFieldPath(at, name));
        return [];
      }),
    );
  }

  const pruned = visit(value, schema, at);
  return { pruned, unknown: [...unknown], errors: [...errors] };
}

/**
 * Checks a custom resource, or a part of it, that is written with server-side apply.
 * @param stored the value in the cluster, if there is one
 */
export function checkApplied(
  value: JsonObject,
  stored: JsonValue | undefined,
  schema: JsonObject,
  at: string,
): Checked {
  const filled = withDefaults(value, schema, true);
  const checked = check(filled, schema, at);
  const emptied = emptiedObjects(filled, stored, schema, at).map(
    (path) =>
      `${path}: removing the last field of an object makes it null; omit the object`,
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
    const canBeNull = inner["nullable"] === true || "default" in inner;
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

function hasDuplicateKeys(value: JsonValue, schema: JsonObject): boolean {
  const names = schema["x-kubernetes-list-map-keys"];
  if (!Array.isArray(value) || !Array.isArray(names)) return false;
  const keys = value.map((item) =>
    JSON.stringify(names.map((name) => objectOrEmpty(item)[textOrEmpty(name)])),
  );
  return new Set(keys).size < keys.length;
}

function fieldSchema(schema: JsonObject, name: string): JsonObject | null {
  const properties = objectOrEmpty(schema["properties"]);
  if (Object.hasOwn(properties, name)) return objectOrEmpty(properties[name]);
  const others = schema["additionalProperties"];
  return isJsonObject(others) ? others : null;
}

function keepsUnknownFields(schema: JsonObject): boolean {
  return (
    schema["x-kubernetes-preserve-unknown-fields"] === true ||
    schema["additionalProperties"] === true
  );
}

function isEmbeddedField(schema: JsonObject, name: string): boolean {
  return (
    schema["x-kubernetes-embedded-resource"] === true &&
    ["apiVersion", "kind", "metadata"].includes(name)
  );
}

type Validator = (value: JsonValue) => string | null;

const validators = new WeakMap<JsonObject, Validator>();

/** Validates a value without its children, so that every invalid field gets an error of its own. */
function validatorOf(schema: JsonObject): Validator {
  let validator = validators.get(schema);
  if (validator === undefined) {
    const own = ["properties", "items", "additionalProperties"].reduce(
      without,
      schema,
    );
    try {
      const compiled = compileConfigSchema(asJsonSchema(own));
      validator = (value) => compiled.check(value);
    } catch (thrown) {
      if (!(thrown instanceof AdmissionError)) throw thrown;
      validator = () => `/: its schema is invalid: ${thrown.message}`;
    }
    validators.set(schema, validator);
  }
  return validator;
}

/** Translates the keywords in which OpenAPI 3.0 and Kubernetes differ from JSON Schema. */
function asJsonSchema(schema: JsonObject): JsonObject {
  const { exclusiveMaximum, exclusiveMinimum, ...translated } = schema;
  const { maximum, minimum } = schema;
  return {
    ...translated,
    ...(exclusiveMinimum === true &&
      minimum !== undefined && { exclusiveMinimum: minimum }),
    ...(exclusiveMaximum === true &&
      maximum !== undefined && { exclusiveMaximum: maximum }),
    ...(schema["x-kubernetes-int-or-string"] === true && {
      type: ["integer", "string"],
    }),
    ...(schema["x-kubernetes-list-type"] === "set" && { uniqueItems: true }),
  };
}
