import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { escaped, quoted } from "../../common/errors.js";
import { FileError } from "../files/error.js";
import { objectOrEmpty } from "../files/fields.js";
import { jsonFilesBelow, readFileText } from "../files/text.js";
import { isJsonObject } from "../../util/formats/json.js";

/** The kind whose schema a function requires. */
export interface SchemaSelector {
  readonly apiVersion: string;
  readonly kind: string;
}

/** Returns the OpenAPI schema of a kind with all references inlined, or null if there is none. */
export type FindSchema = (selector: SchemaSelector) => JsonObject | null;

/**
 * Reads the output of `kubectl get --raw /openapi/v3/…` from a file, or recursively from a
 * directory's `.json` files.
 * @param location null for no schemas
 * @throws FileError file-unreadable, file-invalid
 */
export async function readSchemas(
  location: string | null,
): Promise<FindSchema> {
  const documents: JsonObject[] = [];
  for (const file of location === null ? [] : await jsonFilesBelow(location)) {
    const { components } = parse(await readFileText(file), file);
    documents.push(objectOrEmpty(objectOrEmpty(components)["schemas"]));
  }
  return (selector) => {
    for (const schemas of documents) {
      const found = Object.keys(schemas).find((name) =>
        isOfKind(schemas[name], selector),
      );
      if (found !== undefined)
        return inlineReferences({ $ref: REFERENCE + found }, schemas, []);
    }
    return null;
  };
}

function parse(text: string, file: string): JsonObject {
  let value: JsonValue | undefined;
  try {
    value = JSON.parse(text) as JsonValue;
  } catch {
    // Reported below.
  }
  if (isJsonObject(value)) return value;
  throw new FileError(
    "file-invalid",
    `${escaped(file, 4096)}: expected an OpenAPI document in JSON, as kubectl get --raw /openapi/v3/<group-version> writes it`,
  );
}

function isOfKind(
  schema: JsonValue | undefined,
  { apiVersion, kind }: SchemaSelector,
): boolean {
  const kinds = objectOrEmpty(schema)["x-kubernetes-group-version-kind"];
  // Skip shared types such as DeleteOptions, which list every API group.
  if (!Array.isArray(kinds) || kinds.length !== 1) return false;
  const only = objectOrEmpty(kinds[0]);
  const { group, version } = only;
  // The core group's apiVersion has no group name and no slash.
  const [wantedVersion, wantedGroup = ""] = apiVersion.split("/").toReversed();
  return (
    only["kind"] === kind && version === wantedVersion && group === wantedGroup
  );
}

const REFERENCE = "#/components/schemas/";

/**
 * Replaces each `$ref` with the schema that it refers to.
 * @param within the references being expanded; a recursive reference becomes `type: object`
 */
function inlineReferences(
  value: JsonValue,
  schemas: JsonObject,
  within: readonly string[],
): JsonObject {
  const schema = objectOrEmpty(value);
  const reference = referenceOf(schema);
  if (reference !== null) {
    if (within.includes(reference)) return { type: "object" };
    const name = reference.slice(REFERENCE.length);
    if (!reference.startsWith(REFERENCE) || !Object.hasOwn(schemas, name)) {
      throw new FileError(
        "file-invalid",
        `--required-schemas: a schema refers to ${quoted(reference)}, which is not in its file`,
      );
    }
    return inlineReferences(schemas[name] ?? null, schemas, [
      ...within,
      reference,
    ]);
  }
  const inner = (part: JsonValue) => inlineReferences(part, schemas, within);
  const { properties, items, additionalProperties } = schema;
  return {
    ...schema,
    ...(isJsonObject(properties) && {
      properties: Object.fromEntries(
        Object.entries(properties).map(([name, part]) => [name, inner(part)]),
      ),
    }),
    ...(isJsonObject(items) && { items: inner(items) }),
    ...(isJsonObject(additionalProperties) && {
      additionalProperties: inner(additionalProperties),
    }),
  };
}

/** Returns a schema's `$ref`. Kubernetes wraps it in `allOf` to add a description. */
function referenceOf(schema: JsonObject): string | null {
  const { allOf } = schema;
  const wrapped = Array.isArray(allOf) ? allOf : [];
  for (const part of [schema, ...wrapped]) {
    const reference = objectOrEmpty(part)["$ref"];
    if (typeof reference === "string") return reference;
  }
  return null;
}
