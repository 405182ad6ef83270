/** Reads the XRDs of `--xrd`. */
import { isDeepStrictEqual } from "node:util";

import { listed } from "../../../../../common/errors.js";
import { definesKind, describeType } from "../../../../crossplane/kinds.js";
import { requireDefinition } from "../../../../crossplane/xr/definition.js";
import {
  readInputs,
  type Search,
} from "../../../../files/directories/input-files.js";
import { XRDS } from "../../../../files/directories/wanted.js";
import { FileError } from "../../../../files/error.js";
import {
  type KubernetesObject,
  namesOf,
  readObjects,
  type TypeMeta,
} from "../../../../files/objects/kubernetes-object.js";

/** Returns the XRD of a kind, or null. */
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
  // Of two versions of another kind's XRD, as in overlays, either may be the deployed one.
  const unambiguous = all.filter(
    (one) =>
      !all.some((other) => other.name === one.name && differ(one, other)),
  );
  return (type) =>
    [...used, ...unambiguous].find((one) => definesKind(one, type)) ?? null;
}

function onlyDefinition(
  all: readonly KubernetesObject[],
  type: TypeMeta,
): KubernetesObject | undefined {
  const [first, ...copies] = all.filter((one) => definesKind(one, type));
  const other = copies.find((one) => first !== undefined && differ(first, one));
  if (first === undefined || other === undefined) return first;
  throw new FileError(
    "file-invalid",
    `expected one XRD of ${describeType(type)}, got ${first.root.where} and ${other.root.where}: omit one with --exclude`,
  );
}

function differ(a: KubernetesObject, b: KubernetesObject): boolean {
  return !isDeepStrictEqual(a.object["spec"], b.object["spec"]);
}
