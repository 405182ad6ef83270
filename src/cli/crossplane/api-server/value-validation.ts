/** Validates one value against the keywords of its own schema, without its children. */
import type { JsonObject, JsonValue } from "@bufbuild/protobuf";
import { RE2JS, RE2JSException } from "re2js";

import {
  AdmissionError,
  budgetExceededMessage,
  compileConfigSchema,
} from "../../../admission/index.js";
import { quoted } from "../../../common/errors.js";
import { objectOrEmpty, textOrEmpty } from "../../files/objects/fields.js";
import { valueAt } from "../overrides.js";

type Validation =
  | { readonly kind: "valid" }
  /** The message follows the value's path, so it starts with a colon or a JSON pointer. */
  | { readonly kind: "invalid"; readonly message: string }
  /** The schema has a rule that cannot be evaluated here. */
  | { readonly kind: "unchecked" };

type Validator = (value: JsonValue) => Validation;

const VALID: Validation = { kind: "valid" };
const UNCHECKED: Validation = { kind: "unchecked" };

const PLAIN_KEYWORDS = [
  "enum",
  "maximum",
  "maxItems",
  "maxLength",
  "maxProperties",
  "minimum",
  "minItems",
  "minLength",
  "minProperties",
  "multipleOf",
  "required",
  "type",
];
const JUNCTORS = ["allOf", "anyOf", "not", "oneOf"];

const validators = new WeakMap<JsonObject, readonly Validator[]>();

/** Returns the first error, or else `unchecked` if any rule could not be evaluated. */
export function validateValue(
  value: JsonValue,
  schema: JsonObject,
): Validation {
  if (value === null && schema["nullable"] === true) return VALID;
  const known = validators.get(schema) ?? [
    jsonSchemaValidator(asJsonSchema(schema)),
    patternValidator(textOrEmpty(schema["pattern"])),
    uniquenessValidator(schema),
    junctorValidator(pick(schema, JUNCTORS)),
  ];
  validators.set(schema, known);
  const results = known.map((validate) => validate(value));
  return (
    results.find(({ kind }) => kind === "invalid") ??
    results.find(({ kind }) => kind === "unchecked") ??
    VALID
  );
}

/** Returns the key that identifies an item of a map list or a set, or null for an atomic list. */
export function itemKeyOf(
  schema: JsonObject,
): ((item: JsonValue) => string) | null {
  const names = schema["x-kubernetes-list-map-keys"];
  if (Array.isArray(names)) {
    const fieldOf = (item: JsonValue, name: string): JsonValue | undefined =>
      objectOrEmpty(item)[name] ??
      valueAt(schema, ["items", "properties", name, "default"]);
    return (item) =>
      JSON.stringify(names.map((name) => fieldOf(item, textOrEmpty(name))));
  }
  return schema["x-kubernetes-list-type"] === "set"
    ? (item) => JSON.stringify(item)
    : null;
}

function jsonSchemaValidator(schema: JsonObject): Validator {
  try {
    const compiled = compileConfigSchema(schema);
    return (value) => {
      const error = compiled.check(value);
      if (error === null) return VALID;
      if (error === budgetExceededMessage) return UNCHECKED;
      // The error starts with a JSON pointer, which is "/" for the value itself.
      return { kind: "invalid", message: error.replace(/^\/:/u, ":") };
    };
  } catch (thrown) {
    if (!(thrown instanceof AdmissionError)) throw thrown;
    return () => UNCHECKED;
  }
}

/** A CRD's pattern has Go's syntax, which is that of RE2, and not that of JSON Schema. */
function patternValidator(pattern: string): Validator {
  if (pattern === "") return () => VALID;
  try {
    const compiled = RE2JS.compile(pattern);
    const message = `: expected a value that matches ${quoted(pattern, 200)}`;
    return (value) =>
      typeof value !== "string" || compiled.matcher(value).find()
        ? VALID
        : { kind: "invalid", message };
  } catch (thrown) {
    if (!(thrown instanceof RE2JSException)) throw thrown;
    return () => UNCHECKED;
  }
}

function uniquenessValidator(schema: JsonObject): Validator {
  const keyOf = itemKeyOf(schema);
  return (value) =>
    keyOf &&
    Array.isArray(value) &&
    new Set(value.map(keyOf)).size < value.length
      ? { kind: "invalid", message: ": two items have the same key" }
      : VALID;
}

/** A format or a Go pattern in a branch can decide which branches match. */
function junctorValidator(junctors: JsonObject): Validator {
  if (Object.keys(junctors).length === 0) return () => VALID;
  return /"(?:format|pattern)":"/u.test(JSON.stringify(junctors))
    ? () => UNCHECKED
    : jsonSchemaValidator(junctors);
}

/** Translates the keywords in which OpenAPI 3.0 and Kubernetes differ from JSON Schema. */
function asJsonSchema(schema: JsonObject): JsonObject {
  const { exclusiveMaximum, exclusiveMinimum, maximum, minimum } = schema;
  return {
    ...pick(schema, PLAIN_KEYWORDS),
    ...(exclusiveMinimum === true &&
      minimum !== undefined && { exclusiveMinimum: minimum }),
    ...(exclusiveMaximum === true &&
      maximum !== undefined && { exclusiveMaximum: maximum }),
    ...(schema["x-kubernetes-int-or-string"] === true && {
      type: ["integer", "string"],
    }),
  };
}

/** Copies a schema with only these keywords. */
export function pick(
  schema: JsonObject,
  keywords: readonly string[],
): JsonObject {
  return Object.fromEntries(
    Object.entries(schema).filter(([keyword]) => keywords.includes(keyword)),
  );
}
