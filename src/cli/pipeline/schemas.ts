import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { escaped, quoted } from "../../common/errors.js";
import { FileError } from "../files/error.js";
import { objectOrEmpty } from "../files/fields.js";
import { jsonFilesBelow, readFileText } from "../files/text.js";
import { isJsonObject } from "../../util/json.js";

/** The kind whose schema a function requires. */
export interface SchemaSelector {
  readonly apiVersion: string;
  readonly kind: string;
}

/** Finds the OpenAPI schema of a kind, with everything that it refers to written out; null = there is none. */
export type FindSchema = (selector: SchemaSelector) => JsonObject | null;

/**
 * Reads the documents that `kubectl get --raw /openapi/v3/…` writes, from a file or from the `.json` files in a
 * directory and those inside it.
 * @param location null = there are none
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
        return writeOut({ $ref: REFERENCE + found }, schemas, []);
    }
    return null;
  };
}

function parse(text: string, file: string): JsonObject {
  let value: JsonValue | undefined;
  try {
    value = JSON.parse(text) as JsonValue;
  } catch {
    // Told below.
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
  // Options of requests are of every group.
  if (!Array.isArray(kinds) || kinds.length !== 1) return false;
  const only = objectOrEmpty(kinds[0]);
  const { group, version } = only;
  // The core group has no name, and no slash.
  const [wantedVersion, wantedGroup = ""] = apiVersion.split("/").toReversed();
  return (
    only["kind"] === kind && version === wantedVersion && group === wantedGroup
  );
}

const REFERENCE = "#/components/schemas/";

/**
 * Puts what is referred to in the place of each reference.
 * @param within the references that this is part of: a schema inside itself is any object
 */
function writeOut(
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
    return writeOut(schemas[name] ?? null, schemas, [...within, reference]);
  }
  const inner = (part: JsonValue) => writeOut(part, schemas, within);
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

/** Kubernetes wraps a reference in `allOf` to put a description beside it. */
function referenceOf(schema: JsonObject): string | null {
  const { allOf } = schema;
  const wrapped = Array.isArray(allOf) ? allOf : [];
  for (const part of [schema, ...wrapped]) {
    const reference = objectOrEmpty(part)["$ref"];
    if (typeof reference === "string") return reference;
  }
  return null;
}
