import {
  isJsonObject,
  type JsonObject,
  type JsonValue,
} from "../../../admission/index.js";

/** Maximum subschema visits per document, including visits through `$ref` and `allOf`. */
const MAX_SCHEMAS = 2_000;

/** A schema with its `$ref` and `allOf` merged in. */
export type FlatSchema = JsonObject;

/** Flattens one schema of a document. */
export type Flatten = (schema: JsonValue | undefined) => FlatSchema;

/**
 * Returns a function that flattens the subschemas of one document, for display only. Unresolvable
 * references are ignored, and so is everything after {@link MAX_SCHEMAS} visits.
 */
export function createFlattener(root: JsonValue): Flatten {
  let remaining = MAX_SCHEMAS;
  return function flatten(schema): FlatSchema {
    remaining -= 1;
    if (remaining < 0 || !isJsonObject(schema)) return {};
    const { $ref: reference, allOf, ...own } = schema;
    const parts = [
      ...(typeof reference === "string"
        ? [resolveReference(root, reference)]
        : []),
      ...(listIn(allOf) ?? []),
    ];
    return parts.map(flatten).reduceRight(merge, own);
  };
}

/** A schema's own keywords, such as its description, override the referenced ones. */
function merge(own: FlatSchema, part: FlatSchema): FlatSchema {
  return {
    ...part,
    ...own,
    properties: { ...propertiesOf(part), ...propertiesOf(own) },
    required: [...requiredOf(part), ...requiredOf(own)],
  };
}

/** The schemas of an object's fields. */
export function propertiesOf({ properties }: FlatSchema): JsonObject {
  return isJsonObject(properties) ? properties : {};
}

/** Whether the schema declares any properties. */
export function hasFields(schema: FlatSchema): boolean {
  return Object.keys(propertiesOf(schema)).length > 0;
}

/** The names of an object's required fields. */
export function requiredOf({ required }: FlatSchema): readonly JsonValue[] {
  return listIn(required) ?? [];
}

/** Returns the value if it is an array, otherwise undefined. */
export function listIn(
  value: JsonValue | undefined,
): readonly JsonValue[] | undefined {
  return Array.isArray(value) ? (value as readonly JsonValue[]) : undefined;
}

/** Resolves a local reference such as `#/$defs/name`. */
function resolveReference(
  root: JsonValue,
  reference: string,
): JsonValue | undefined {
  const [hash, ...names] = reference.split("/");
  if (hash !== "#") return undefined;
  return names.reduce<JsonValue | undefined>((value, name) => {
    const key = name.replaceAll("~1", "/").replaceAll("~0", "~");
    return isJsonObject(value) && Object.hasOwn(value, key)
      ? value[key]
      : undefined;
  }, root);
}
