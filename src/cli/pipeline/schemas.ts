import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { quoted } from "../../common/errors.js";
import { FileError } from "../files/error.js";
import { objectOrEmpty, textOrEmpty } from "../files/objects/fields.js";
import type { TypeMeta } from "../files/objects/kubernetes-object.js";
import { readFileText } from "../files/text.js";
import { readInputs, type Search } from "../files/directories/input-files.js";
import { SCHEMAS } from "../files/directories/wanted.js";
import { fileLabel } from "../files/stdin.js";
import { isJsonObject } from "../../util/formats/json.js";
import type { FindKind, KindDefinition } from "../crossplane/kinds.js";

/** Returns the OpenAPI schema of a kind with all references inlined, or null if there is none. */
export type FindSchema = (selector: TypeMeta) => JsonObject | null;

/** The lookups in a set of OpenAPI documents. */
export interface Schemas {
  readonly findSchema: FindSchema;
  readonly findKind: FindKind;
}

/**
 * Reads the output of `kubectl get --raw /openapi/v3/…` from a file, or recursively from a
 * directory's `.json` files.
 * @param location null for no schemas
 * @throws FileError file-unreadable, file-invalid
 */
export async function readSchemas(
  location: string | null,
  search: Search,
): Promise<Schemas> {
  const documents = await readInputs(
    location === null ? [] : [location],
    SCHEMAS,
    search,
    async (file) => [parse(await readFileText(file), file)],
  );
  const find = (selector: TypeMeta) => {
    for (const { components, paths } of documents) {
      const schemas = objectOrEmpty(objectOrEmpty(components)["schemas"]);
      const found = Object.keys(schemas).find((name) =>
        isOfKind(schemas[name], selector),
      );
      if (found === undefined) continue;
      const schema = inlineReferences({ $ref: REFERENCE + found }, schemas, []);
      return { schema, paths: objectOrEmpty(paths) };
    }
    return null;
  };
  return {
    findSchema: (selector) => find(selector)?.schema ?? null,
    findKind(selector) {
      const found = find(selector);
      return found && definitionOf(selector, found.schema, found.paths);
    },
  };
}

/**
 * Reads a kind's scope and status subresource from the API paths that can patch it. Returns null for
 * a kind that is not stored, such as a list.
 */
function definitionOf(
  selector: TypeMeta,
  schema: JsonObject,
  paths: JsonObject,
): KindDefinition | null {
  if (Object.keys(paths).length === 0) {
    const hasStatus = "status" in objectOrEmpty(schema["properties"]);
    return { schema, scope: "unknown", hasStatusSubresource: hasStatus };
  }
  const own = Object.keys(paths).filter((path) => {
    const patch = objectOrEmpty(objectOrEmpty(paths[path])["patch"]);
    return isSelected(objectOrEmpty(patch[GROUP_VERSION_KIND]), selector);
  });
  if (own.length === 0) return null;
  const isNamespaced = own.some((path) => path.includes("/{namespace}/"));
  return {
    schema,
    scope: isNamespaced ? "namespaced" : "cluster",
    hasStatusSubresource: own.some((path) => path.endsWith("/status")),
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
    `${fileLabel(file)}: expected an OpenAPI document in JSON, as kubectl get --raw /openapi/v3/<group-version> writes it`,
  );
}

const GROUP_VERSION_KIND = "x-kubernetes-group-version-kind";

function isOfKind(schema: JsonValue | undefined, selector: TypeMeta): boolean {
  const kinds = objectOrEmpty(schema)[GROUP_VERSION_KIND];
  // Skip shared types such as DeleteOptions, which list every API group.
  if (!Array.isArray(kinds) || kinds.length !== 1) return false;
  return isSelected(objectOrEmpty(kinds[0]), selector);
}

function isSelected(
  { group, kind, version }: JsonObject,
  selector: TypeMeta,
): boolean {
  // The core group's apiVersion has no group name and no slash.
  const prefix = group === "" ? "" : `${textOrEmpty(group)}/`;
  return (
    kind === selector.kind &&
    prefix + textOrEmpty(version) === selector.apiVersion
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
