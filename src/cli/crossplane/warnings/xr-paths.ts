/** Finds the field paths in an Input that no XR can have, because the API server prunes them. */
import type { JsonObject } from "@bufbuild/protobuf";

import {
  formatFieldPath,
  nearestName,
  parseFieldPath,
  type PathSegment,
} from "../../../admission/index.js";
import type { Warning } from "../../common/diagnostics.js";
import { objectOrEmpty, textOrEmpty } from "../../files/objects/fields.js";
import {
  fieldSchema,
  itemSchema,
  keepsUnknownFields,
  RESOURCE_FIELDS,
} from "../api-server/structural-schema.js";
import { valueAt } from "../overrides.js";

const PATH_FIELDS = [["module", "from"], ["configFrom"]];

type Path = readonly PathSegment[];

export interface PathWarning extends Warning<"field-undeclared"> {
  /** The field of the Input. */
  readonly field: readonly string[];
}

/** @param schemas the known schemas of the XR; a path is accepted if any of them has it */
export function xrPathWarnings(
  input: JsonObject,
  schemas: readonly JsonObject[],
): PathWarning[] {
  return PATH_FIELDS.flatMap((field): PathWarning[] => {
    const parsed = parseFieldPath(textOrEmpty(valueAt(input, field)));
    // Admission refuses an invalid path.
    if (parsed.kind === "error") return [];
    const path = parsed.value;
    const [schema] = schemas;
    if (schema === undefined || schemas.some((one) => canHave(one, path)))
      return [];

    const intended = corrected(schema, path);
    const remedy =
      intended === null
        ? "correct the path"
        : `write ${formatFieldPath(intended)}`;
    const message = `${field.join(".")}: the XRD does not declare ${formatFieldPath(path)}, so no XR can have it: ${remedy}, or add the field to the XRD`;
    return [{ code: "field-undeclared", message, field }];
  });
}

function canHave(schema: JsonObject, [segment, ...rest]: Path): boolean {
  if (segment === undefined || isEmbeddedField(schema, segment)) return true;
  const child = childSchema(schema, segment);
  if (child !== null) return canHave(child, rest);
  const type = typeof segment === "number" ? "array" : "object";
  return keepsUnknownFields(schema) && (schema["type"] ?? type) === type;
}

/** An embedded resource has its type and metadata without declaring them. */
function isEmbeddedField(schema: JsonObject, segment: PathSegment): boolean {
  return (
    schema["x-kubernetes-embedded-resource"] === true &&
    RESOURCE_FIELDS.includes(String(segment))
  );
}

function childSchema(
  schema: JsonObject,
  segment: PathSegment,
): JsonObject | null {
  return typeof segment === "number"
    ? itemSchema(schema)
    : fieldSchema(schema, segment);
}

/** Returns the valid path that results from fixing one typo, or one key with dots and no brackets. */
function corrected(schema: JsonObject, path: Path): Path | null {
  const [segment, ...rest] = path;
  if (segment === undefined) return null;
  const child = childSchema(schema, segment);
  const below = child && corrected(child, rest);
  if (below !== null) return [segment, ...below];

  const candidates = rest.map((_, at) => [
    path.slice(0, at + 2).join("."),
    ...path.slice(at + 2),
  ]);
  const declared = Object.keys(objectOrEmpty(schema["properties"]));
  const nearest = nearestName(String(segment), declared);
  if (nearest !== undefined) candidates.push([nearest, ...rest]);
  // A schema that keeps unknown fields would accept any candidate.
  if (keepsUnknownFields(schema)) return null;
  return candidates.find((one) => canHave(schema, one)) ?? null;
}
