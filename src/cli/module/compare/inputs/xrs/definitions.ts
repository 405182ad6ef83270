/** Reads the XRDs of `--xrd`, and finds what they change in an XR from a cluster. */
import { isDeepStrictEqual } from "node:util";

import type { JsonObject } from "@bufbuild/protobuf";

import { escaped, listed } from "../../../../../common/errors.js";
import { definesKind, storedUid } from "../../../../crossplane/kinds.js";
import { requireDefinition } from "../../../../crossplane/xr/definition.js";
import {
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
import type { Difference } from "../../diff/differences.js";
import { differencesOf } from "../../diff/responses.js";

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

export function describeType({ apiVersion, kind }: TypeMeta): string {
  return escaped(`${apiVersion} ${kind}`, 600);
}

/**
 * Returns the fields that an XRD defaults or prunes in an XR from a cluster. The deployed XRD has
 * already done that, so they show an edit. An XR from Git shows nothing about the deployed XRD.
 */
export function xrdChanges(given: FoundXr, applied: FoundXr): Difference[] {
  if (storedUid(given.xr.object) === "") return [];
  const [before, after] = [userFields(given), userFields(applied)];
  if (isDeepStrictEqual(before, after)) return [];
  return differencesOf({ context: before }, { context: after });
}

/** The spec and status, without the fields of the spec that Crossplane manages. */
function userFields({ isLegacy, xr: { object } }: FoundXr): JsonObject {
  const own = isLegacy ? OWN_FIELDS : ["crossplane"];
  return {
    spec: own.reduce(without, objectOrEmpty(object["spec"])),
    status: object["status"] ?? {},
  };
}

/** For example `the XRD removes spec.size, and sets spec.tier`. */
export function xrdChangeText(changes: readonly Difference[]): string {
  const clause = (verb: string, some: readonly Difference[]) =>
    some.length === 0
      ? []
      : [
          `${verb} ${fieldList(
            some.map(({ field }) => field),
            3,
          )}`,
        ];
  const removed = changes.filter(({ change }) => change === "removed");
  const defaulted = changes.filter(({ change }) => change !== "removed");
  const clauses = [...clause("removes", removed), ...clause("sets", defaulted)];
  return `the XRD ${clauses.join(", and ")}`;
}
