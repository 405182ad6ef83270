import { Environment } from "@marcbachmann/cel-js";
import { Ajv, type AnySchemaObject, type ErrorObject } from "ajv";
import { RE2JS } from "re2js";
import { parse } from "yaml";
import {
  isJsonObject,
  type JsonObject,
  type JsonValue,
} from "../../src/util/formats/json.js";

/** The fields of a CustomResourceDefinition that validation needs. */
export interface Crd {
  readonly spec: {
    readonly group: string;
    readonly names: { readonly kind: string };
    readonly versions: readonly {
      readonly name: string;
      readonly schema: { readonly openAPIV3Schema: StructuralSchema };
    }[];
  };
}

/** The fields of a Kubernetes structural schema that these tests read. */
export interface StructuralSchema {
  readonly type?: string;
  readonly properties?: Readonly<Record<string, StructuralSchema>>;
  readonly items?: StructuralSchema;
  readonly required?: readonly string[];
  readonly "x-kubernetes-validations"?: readonly CelRule[];
  readonly [keyword: string]: unknown;
}

export interface CelRule {
  readonly rule: string;
  readonly message: string;
}

export type Verdict =
  | { readonly kind: "admitted" }
  | { readonly kind: "refused"; readonly reason: string };

/** Kubernetes matches patterns with RE2, whose syntax and `$` differ from JavaScript's. */
const re2 = Object.assign((pattern: string) => RE2JS.compile(pattern), {
  code: "re2",
});

const CEL_TYPES: Readonly<Record<string, string>> = {
  string: "string",
  boolean: "bool",
  integer: "int",
};

/** Parses a CustomResourceDefinition without validating it; see `structuralProblems`. */
export function readCrd(yaml: string): Crd {
  return parse(yaml) as Crd;
}

/**
 * Validates objects as an API server with strict field validation does:
 * - `apiVersion` selects the version.
 * - Null in a known field is treated as absent, because no field here is nullable.
 * - An unknown field is refused. Without strict validation it would be pruned.
 * - CEL rules run after the schema passes. A rule that fails to evaluate refuses the object.
 * - `metadata` is not validated: the API server has its own schema for it.
 */
export function createCrdValidator(crd: Crd): (object: JsonObject) => Verdict {
  const { group, names, versions } = crd.spec;
  const validators = new Map(
    versions.map(({ name, schema }) => [
      `${group}/${name}`,
      createSchemaValidator(schema.openAPIV3Schema),
    ]),
  );
  return (object) => {
    const { apiVersion, kind } = object;
    const validate =
      typeof apiVersion === "string" ? validators.get(apiVersion) : undefined;
    if (validate === undefined || kind !== names.kind)
      return refused("no such apiVersion and kind");
    return validate(object);
  };
}

/** A CEL environment in which `self` has the schema's type. */
export function celEnvironment(schema: StructuralSchema): Environment {
  const type = celType(schema);
  return typeof type === "string"
    ? new Environment().registerVariable("self", type)
    : new Environment().registerVariable({ name: "self", schema: type });
}

function createSchemaValidator(
  schema: StructuralSchema,
): (object: JsonObject) => Verdict {
  const ajv = new Ajv({
    strictTypes: false,
    code: { regExp: re2 },
  });
  const matches = ajv.compile(jsonSchema(schema));
  const rules = compileRules(schema);
  return (object) => {
    const present = withoutNulls(object, schema);
    if (!matches(present)) return refused(schemaReason(matches.errors));
    for (const broken of rules(present)) return refused(broken);
    return { kind: "admitted" };
  };
}

/** Translates the Kubernetes extensions to JSON Schema, and forbids additional properties. */
function jsonSchema(schema: StructuralSchema): AnySchemaObject {
  const { items, properties, ...keywords } = schema;
  const standard = Object.entries(keywords).filter(
    ([keyword]) => !keyword.startsWith("x-kubernetes-"),
  );
  return {
    ...Object.fromEntries(standard),
    ...(schema["x-kubernetes-int-or-string"] === true && {
      type: ["integer", "string"],
    }),
    ...(items !== undefined && { items: jsonSchema(items) }),
    ...(properties !== undefined && {
      properties: mapValues(properties, jsonSchema),
      additionalProperties:
        schema["x-kubernetes-preserve-unknown-fields"] === true,
    }),
  };
}

function withoutNulls(value: JsonValue, schema: StructuralSchema): JsonValue {
  const { items, properties } = schema;
  if (Array.isArray(value) && items !== undefined)
    return value.map((item: JsonValue) => withoutNulls(item, items));
  if (!isJsonObject(value) || properties === undefined) return value;
  return Object.fromEntries(
    Object.entries(value).flatMap(([name, field]) => {
      if (!Object.hasOwn(properties, name)) return [[name, field]];
      if (field === null) return [];
      return [[name, withoutNulls(field, properties[name] ?? {})]];
    }),
  );
}

/**
 * Compiles the CEL rules of a schema and its properties. The result yields the message of each
 * failed rule.
 */
function compileRules(
  schema: StructuralSchema,
): (value: JsonValue) => Iterable<string> {
  const environment = celEnvironment(schema);
  const own = (schema["x-kubernetes-validations"] ?? []).map((rule) => ({
    holds: environment.parse(rule.rule),
    message: rule.message,
  }));
  const below = Object.entries(schema.properties ?? {}).map(
    ([name, property]) => ({ name, rules: compileRules(property) }),
  );
  return function* (value) {
    for (const { holds, message } of own)
      if (!isTrue(() => holds({ self: value }))) yield message;
    if (!isJsonObject(value)) return;
    for (const { name, rules } of below) {
      const field = Object.hasOwn(value, name) ? value[name] : undefined;
      if (field !== undefined) yield* rules(field);
    }
  };
}

function isTrue(evaluate: () => unknown): boolean {
  try {
    return evaluate() === true;
  } catch {
    return false;
  }
}

type CelType = string | { [field: string]: CelType };

function celType(schema: StructuralSchema): CelType {
  return schema.properties === undefined
    ? (CEL_TYPES[schema.type ?? ""] ?? "dyn")
    : mapValues(schema.properties, celType);
}

function mapValues<A, B>(
  object: Readonly<Record<string, A>>,
  map: (value: A) => B,
): Record<string, B> {
  return Object.fromEntries(
    Object.entries(object).map(([name, value]) => [name, map(value)]),
  );
}

function schemaReason(errors: ErrorObject[] | null | undefined): string {
  const [error] = errors ?? [];
  return `${error?.instancePath ?? ""} ${error?.message ?? ""}`;
}

function refused(reason: string): Verdict {
  return { kind: "refused", reason };
}
