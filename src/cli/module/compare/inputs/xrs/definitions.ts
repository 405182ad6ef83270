/** Reads the XRDs of `--xrd`, and finds what they change in an XR from a cluster. */
import { isDeepStrictEqual } from "node:util";

import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { listed } from "../../../../../common/errors.js";
import { isJsonObject } from "../../../../../util/formats/json.js";
import {
  definesKind,
  describeType,
  storedUid,
} from "../../../../crossplane/kinds.js";
import { pathText, valueAt } from "../../../../crossplane/overrides.js";
import { requireDefinition } from "../../../../crossplane/xr/definition.js";
import {
  CROSSPLANE_1_FIELDS,
  type FoundXr,
  OWN_FIELDS,
} from "../../../../crossplane/xr/own-fields.js";
import {
  readInputs,
  type Search,
} from "../../../../files/directories/input-files.js";
import { XRDS } from "../../../../files/directories/wanted.js";
import { FileError } from "../../../../files/error.js";
import {
  fieldList,
  objectOrEmpty,
  without,
} from "../../../../files/objects/fields.js";
import {
  type KubernetesObject,
  namesOf,
  readObjects,
  type TypeMeta,
} from "../../../../files/objects/kubernetes-object.js";
import type { FieldEdit } from "../../pipelines.js";

/** Returns the XRD of a kind that a Composition is for, or null. */
export type DefinitionOf = (type: TypeMeta) => KubernetesObject | null;

/**
 * @param types the XR types of the Compositions
 * @throws FileError, also if no XRD defines any of the types, or two XRDs define one
 */
export async function readDefinitions(
  locations: readonly string[],
  types: readonly TypeMeta[],
  search: Search,
): Promise<DefinitionOf> {
  const all = await readInputs(locations, XRDS, search, (file, isInDirectory) =>
    readObjects(file, isInDirectory ? XRDS.kind : undefined),
  );
  all.forEach(requireDefinition);
  const used = types.flatMap((type) => onlyDefinition(all, type) ?? []);
  if (locations.length > 0 && used.length === 0)
    throw new FileError(
      "file-invalid",
      `expected the definition of ${listed(types.map(describeType))}, got ${namesOf(all) || "nothing"}`,
    );
  return (type) => used.find((one) => definesKind(one, type)) ?? null;
}

function onlyDefinition(
  all: readonly KubernetesObject[],
  type: TypeMeta,
): KubernetesObject | undefined {
  const [first, ...copies] = all.filter((one) => definesKind(one, type));
  const other = copies.find(
    ({ object }) => !isDeepStrictEqual(object["spec"], first?.object["spec"]),
  );
  if (first === undefined || other === undefined) return first;
  throw new FileError(
    "file-invalid",
    `expected one XRD of ${describeType(type)}, got ${first.root.where} and ${other.root.where}: omit one with --exclude`,
  );
}

/**
 * Returns the fields that an XRD defaults or prunes in an XR from a cluster. The deployed XRD has
 * already done that, so they show an edit. An XR from Git shows nothing about the deployed XRD.
 */
export function xrdEditsOf(given: FoundXr, applied: FoundXr): FieldEdit[] {
  if (given === applied || storedUid(given.xr.object) === "") return [];
  return editsBelow([], userFields(given), userFields(applied));
}

/** Neither defaults nor pruning change the length of a list. */
function editsBelow(
  path: FieldEdit["path"],
  before: JsonValue | undefined,
  after: JsonValue | undefined,
): FieldEdit[] {
  if (Array.isArray(before) && Array.isArray(after))
    return before.flatMap((item, at) =>
      editsBelow([...path, at], item, after[at]),
    );
  if (isJsonObject(before) && isJsonObject(after))
    return Object.keys({ ...before, ...after }).flatMap((key) =>
      editsBelow([...path, key], valueAt(before, [key]), valueAt(after, [key])),
    );
  if (before === after) return [];
  return [{ path, change: after === undefined ? "removed" : "added" }];
}

/** The spec and status, without the fields of the spec that Crossplane manages. */
function userFields({ isLegacy, xr: { object } }: FoundXr): JsonObject {
  const own = isLegacy
    ? [...OWN_FIELDS, ...CROSSPLANE_1_FIELDS]
    : ["crossplane"];
  return {
    spec: own.reduce(without, objectOrEmpty(object["spec"])),
    status: object["status"] ?? {},
  };
}

/** For example `the XRD removes spec.size, and sets spec.tier`. */
export function xrdEditText(edits: readonly FieldEdit[]): string {
  const clause = (verb: string, wanted: FieldEdit["change"]) => {
    const fields = edits
      .filter(({ change }) => change === wanted)
      .map(({ path }) => pathText(path));
    return fields.length === 0 ? [] : [`${verb} ${fieldList(fields, 3)}`];
  };
  const clauses = [...clause("removes", "removed"), ...clause("sets", "added")];
  return `the XRD ${clauses.join(", and ")}`;
}
