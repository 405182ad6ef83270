/** Reads XRs from files, and assigns composed resources to them. */
import { listed } from "../../../common/errors.js";
import { COMPOSITE_LABEL, logXrOf } from "../../../function/index.js";
import type { Print } from "../../common/exit-code.js";
import { FileError } from "../../files/error.js";
import {
  controllerOf,
  type KubernetesObject,
  namesOf,
  readObjects,
} from "../../files/kubernetes-object.js";
import { yamlFilesBelow } from "../../files/text.js";
import { uidOf } from "../../crossplane/xr/identity.js";
import {
  composedOnly,
  RESOURCE_NAME_ANNOTATION,
} from "../../crossplane/observed.js";
import { compare } from "../../pipeline/requirements.js";

export interface NamedXr {
  /** The XR's name in the format that recordings use. */
  readonly name: string;
  readonly xr: KubernetesObject;
}

/** Returns the XRs sorted by name. If a name occurs twice, the later XR takes precedence. */
export async function readXrs(
  locations: readonly string[],
): Promise<NamedXr[]> {
  const found = new Map<string, NamedXr>();
  for (const location of locations)
    for (const file of await yamlFilesBelow(location))
      for (const xr of await readObjects(file)) {
        const name = logXrOf(xr.kind, xr.namespace, xr.name) ?? "";
        found.set(`${xr.apiVersion} ${name}`, { name, xr });
      }
  return [...found.values()].sort((a, b) => compare(a.name, b.name));
}

/**
 * Assigns composed resources to XRs by their controller's UID, or else by its kind and name, since
 * an XR from Git has no UID. A resource without a controller is assigned by its composite label;
 * without that label, there must be only one XR.
 * @throws FileError file-invalid when a composed resource's XR is unclear, or no resource belongs
 * to these XRs
 */
export function groupByXr(
  objects: readonly KubernetesObject[],
  xrs: readonly KubernetesObject[],
  print: Print,
): ReadonlyMap<KubernetesObject, readonly KubernetesObject[]> {
  const groups = new Map(xrs.map((xr) => [xr, [] as KubernetesObject[]]));
  const index = new Map<string, KubernetesObject[]>();
  for (const xr of xrs)
    for (const key of [`uid ${uidOf(xr)}`, `name ${xr.name}`]) {
      const known = index.get(key) ?? [];
      index.set(key, known);
      known.push(xr);
    }
  // A nested XR is a composed resource of its parent.
  const topLevel = xrs.filter(
    (xr) => !xr.annotations.has(RESOURCE_NAME_ANNOTATION),
  );
  const composed = composedOnly(objects, xrs.length === 1 ? xrs : topLevel);
  const unused: KubernetesObject[] = [];
  for (const object of composed) {
    const [xr, ...others] = ownersOf(object, xrs, index);
    if (others.length > 0)
      throw new FileError(
        "file-invalid",
        `${object.root.where}: cannot tell which XR ${namesOf([object])} belongs to: expected a controller in metadata.ownerReferences, or the label ${COMPOSITE_LABEL}`,
      );
    (xr === undefined ? unused : groups.get(xr))?.push(object);
  }
  if (unused.length === 0) return groups;
  const names = listed(
    unused.map((one) => namesOf([one])),
    3,
  );
  if (unused.length === composed.length)
    throw new FileError(
      "file-invalid",
      `expected composed resources of the XRs in --xrs, got only ${names}: check their metadata.ownerReferences`,
    );
  print(`ignored observed resources that belong to no XR in --xrs: ${names}`);
  return groups;
}

function ownersOf(
  object: KubernetesObject,
  xrs: readonly KubernetesObject[],
  index: ReadonlyMap<string, readonly KubernetesObject[]>,
): readonly KubernetesObject[] {
  // `kubectl get` also lists objects that are not composed resources.
  if (!object.annotations.has(RESOURCE_NAME_ANNOTATION)) return [];
  const named = (name: string) =>
    (index.get(`name ${name}`) ?? []).filter(
      ({ namespace }) =>
        namespace === object.namespace ||
        namespace === "" ||
        object.namespace === "",
    );
  const controller = controllerOf(object);
  if (controller !== null)
    return (
      index.get(`uid ${controller.uid}`) ??
      named(controller.name).filter(({ kind }) => kind === controller.kind)
    );
  const label = object.labels.get(COMPOSITE_LABEL);
  return label === undefined || xrs.length === 1 ? xrs : named(label);
}
