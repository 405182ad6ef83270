/** Finds the fields of an exported XR that a pull request changes, through its XRD or its file. */
import { isDeepStrictEqual } from "node:util";

import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { isJsonObject } from "../../../../../util/formats/json.js";
import { pathText, valueAt } from "../../../../crossplane/overrides.js";
import {
  CROSSPLANE_1_FIELDS,
  type FoundXr,
  OWN_FIELDS,
} from "../../../../crossplane/xr/own-fields.js";
import { PAUSED_ANNOTATION } from "../../../../crossplane/xr/stored-xr.js";
import {
  fieldList,
  objectOrEmpty,
  without,
} from "../../../../files/objects/fields.js";
import type { FieldEdit, XrEdit } from "../../pipelines.js";

const VERBS = {
  removed: "removes",
  added: "sets",
  changed: "changes",
} as const;

/** Compares two versions of an XR, without the fields that select its pipeline. */
export function editsBetween(
  before: FoundXr,
  after: FoundXr,
  source: XrEdit["source"],
): XrEdit[] {
  return editsBelow([], userFields(before), userFields(after))
    .filter((edit) => !isPause(edit, after))
    .map((edit) => ({ ...edit, source }));
}

/** For example `the XRD removes spec.size, and sets spec.tier`. */
export function xrEditText(edits: readonly XrEdit[]): string {
  const bySource = Map.groupBy(edits, ({ source }) => source);
  return Array.from(bySource, ([source, own]) => {
    const clauses = Object.entries(VERBS).flatMap(([wanted, verb]) => {
      const fields = own
        .filter(({ change }) => change === wanted)
        .map(({ path }) => pathText(path));
      return fields.length === 0 ? [] : [`${verb} ${fieldList(fields, 3)}`];
    });
    const doubt = own.some(({ mayBeDefault }) => mayBeDefault)
      ? " (if it only omits a default, pass --xrd)"
      : "";
    return `${source === "xrd" ? "the XRD" : "its file"} ${clauses.join(", and ")}${doubt}`;
  }).join(", and ");
}

/** Compares two values, whose own path is `path`. */
export function editsBelow(
  path: FieldEdit["path"],
  before: JsonValue | undefined,
  after: JsonValue | undefined,
): FieldEdit[] {
  // The API server does not store a null.
  if (isDeepStrictEqual(before ?? null, after ?? null)) return [];
  if (
    Array.isArray(before) &&
    Array.isArray(after) &&
    before.length === after.length
  )
    return before.flatMap((item, at) =>
      editsBelow([...path, at], item, after[at]),
    );
  if (isJsonObject(before) && isJsonObject(after))
    return Object.keys({ ...before, ...after }).flatMap((key) =>
      editsBelow([...path, key], valueAt(before, [key]), valueAt(after, [key])),
    );
  if ((after ?? null) === null) return [{ path, change: "removed" }];
  return [{ path, change: before === undefined ? "added" : "changed" }];
}

function userFields({ isLegacy, xr }: FoundXr): JsonObject {
  const own = isLegacy
    ? [...OWN_FIELDS, ...CROSSPLANE_1_FIELDS]
    : ["crossplane"];
  return {
    metadata: {
      labels: Object.fromEntries(xr.labels),
      annotations: Object.fromEntries(xr.annotations),
    },
    spec: own.reduce(without, objectOrEmpty(xr.object["spec"])),
    status: xr.object["status"] ?? {},
  };
}

/** No function sees this edit, because it stops the XR's pipeline. */
function isPause({ path }: FieldEdit, { xr }: FoundXr): boolean {
  return (
    isDeepStrictEqual(path, ["metadata", "annotations", PAUSED_ANNOTATION]) &&
    xr.annotations.get(PAUSED_ANNOTATION) === "true"
  );
}
