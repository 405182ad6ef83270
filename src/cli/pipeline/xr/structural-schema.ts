/** Defaulting, pruning and validation of a custom resource, as the API server does them. */
import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import {
  AdmissionError,
  compileConfigSchema,
} from "../../../admission/index.js";
import { appendFieldPath } from "../../../util/formats/field-path.js";
import { isJsonObject } from "../../../util/formats/json.js";
import { objectOrEmpty, without } from "../../files/fields.js";

/**
 * Applies defaults to parents before their children, so that a default value gets nested defaults
 * too.
 */
export function withDefaults(value: JsonValue, schema: JsonObject): JsonValue {
  if (Array.isArray(value)) {
    const { items } = schema;
    if (!isJsonObject(items)) return value;
    return value.map((item) =>
      withDefaults(valueOrDefault(item, items) ?? null, items),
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
      return found === undefined
        ? []
        : [[name, withDefaults(found, inner ?? {})]];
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
    const error = value === null ? null : validatorOf(schema)(pruned);
    // The error starts with a JSON pointer, which is "/" for the value itself.
    if (error !== null) errors.add(`${at}${error.replace(/^\/:/u, ":")}`);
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
