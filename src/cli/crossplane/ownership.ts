/** Assigns the objects of an export to the XRs that composed them. */
import { listed } from "../../common/errors.js";
import { COMPOSITE_LABEL } from "../../function/index.js";
import type { Print } from "../common/exit-code.js";
import { FileError } from "../files/error.js";
import {
  controllerOf,
  type KubernetesObject,
  namesOf,
} from "../files/objects/kubernetes-object.js";
import { connectionSecretOf, isSecret } from "./connection-secret.js";
import { identityOf, storedUid } from "./kinds.js";
import {
  createReferenceLookup,
  rootNameOf,
  storedReferences,
  uidOf,
} from "./xr/identity.js";
import type { FoundXr } from "./xr/own-fields.js";

/** The annotation that holds a composed resource's name in the pipeline. */
export const RESOURCE_NAME_ANNOTATION =
  "crossplane.io/composition-resource-name";

/** The apiVersion of the results and context that `render` prints. */
export const RENDER_API = "render.crossplane.io/v1beta1";

export interface Assignment {
  readonly assigned: ReadonlyMap<FoundXr, readonly KubernetesObject[]>;
  /** The names of the objects that belong to none of the XRs. */
  readonly ignored: readonly string[];
}

/**
 * Returns the exported objects of each XR, and prints one line about the others. An XR that has
 * `resourceRefs` gets the objects that it references, as in a cluster. An XR without them, such as
 * one from Git, gets those that name it as their controller or in their composite label.
 * @throws FileError file-invalid if an object could belong to several XRs
 */
export function assignObjects(
  xrs: readonly FoundXr[],
  exported: readonly KubernetesObject[],
  note: Print,
): Assignment {
  const assigned = new Map<FoundXr, KubernetesObject[]>();
  const objectsOf = createReferenceLookup(exported);
  const withoutReferences: FoundXr[] = [];
  for (const found of xrs) {
    const references = storedReferences(found);
    if (references === null) withoutReferences.push(found);
    assigned.set(found, [...new Set(references?.flatMap(objectsOf))]);
  }

  const referenced = new Set([...assigned.values()].flat());
  const ownerOf = createOwnerLookup(withoutReferences, xrs.length === 1);
  const ignored: string[] = [];
  for (const object of withoutKnownObjects(exported, xrs)) {
    if (referenced.has(object)) continue;
    const owner = ownerOf(object);
    if (owner === undefined) ignored.push(namesOf([object]));
    else assigned.get(owner)?.push(object);
  }
  if (ignored.length > 0)
    note(
      `ignored ${ignored.length} observed ${ignored.length === 1 ? "resource" : "resources"} that Crossplane does not observe for ${xrs.length === 1 ? "this XR" : "these XRs"}: ${listed(ignored, 3)}`,
    );
  return { assigned, ignored };
}

/** Whether an object has no controller, or the XR as its controller. */
export function isControllableBy(
  object: KubernetesObject,
  xr: KubernetesObject,
): boolean {
  const controller = controllerOf(object);
  if (controller === null) return true;
  const uid = storedUid(xr.object);
  // An XR from Git has no UID, and a handwritten owner reference may have none.
  return uid === "" || controller.uid === ""
    ? controller.kind === xr.kind && controller.name === xr.name
    : controller.uid === uid;
}

/**
 * Filters out the other objects that `render` or `kubectl get` prints: the XRs themselves, results,
 * the context, and connection Secrets that are not composed resources.
 */
function withoutKnownObjects(
  objects: readonly KubernetesObject[],
  found: readonly FoundXr[],
): KubernetesObject[] {
  const xrs = found.map(({ xr }) => xr);
  // A nested XR is a composed resource of its parent, which may be one of several XRs.
  const topLevel = xrs.filter((xr) => xrs.length === 1 || !isComposed(xr));
  const identities = new Set(topLevel.map(({ object }) => identityOf(object)));
  const connectionSecrets = new Set(
    [...objects, ...xrs].map(connectionSecretOf),
  );
  return objects.filter((object) => {
    const { apiVersion, kind, name, namespace } = object;
    // An XR's file may omit the namespace, which kubectl supplies.
    const isXr =
      identities.has(identityOf(object.object)) ||
      identities.has(identityOf({ apiVersion, kind, metadata: { name } }));
    const isConnectionSecret =
      isSecret(object) &&
      !isComposed(object) &&
      connectionSecrets.has(`${namespace}/${name}`);
    return !isXr && !isConnectionSecret && apiVersion !== RENDER_API;
  });
}

export function isComposed({ annotations }: KubernetesObject): boolean {
  return annotations.has(RESOURCE_NAME_ANNOTATION);
}

/**
 * Returns a function that finds an object's XR among XRs without references.
 * @param isOnlyXr whether the command has one XR, which then needs not be named by its objects
 */
function createOwnerLookup(
  xrs: readonly FoundXr[],
  isOnlyXr: boolean,
): (object: KubernetesObject) => FoundXr | undefined {
  const byUid = Map.groupBy(xrs, ({ xr }) => uidOf(xr));
  const byName = Map.groupBy(xrs, ({ xr }) => xr.name);

  function candidatesOf(object: KubernetesObject): readonly FoundXr[] {
    const named = (name: string): FoundXr[] =>
      (byName.get(name) ?? []).filter(({ xr }) => sharesNamespace(xr, object));
    const controller = controllerOf(object);
    if (controller !== null)
      return (
        byUid.get(controller.uid) ??
        named(controller.name).filter(({ xr }) => xr.kind === controller.kind)
      );
    const isHandwritten = storedUid(object.object) === "";
    if (isOnlyXr && isHandwritten) return xrs;
    // `kubectl get` also lists objects that no XR composed.
    if (!isComposed(object)) return [];
    const label = object.labels.get(COMPOSITE_LABEL);
    if (label === undefined) return xrs;
    return isOnlyXr
      ? xrs.filter(({ xr }) => rootNameOf(xr) === label)
      : named(label);
  }

  return (object) => {
    const [owner, other] = candidatesOf(object);
    if (other === undefined) return owner;
    throw new FileError(
      "file-invalid",
      `${object.root.where}: cannot tell which XR ${namesOf([object])} belongs to: expected a controller in metadata.ownerReferences, or the label ${COMPOSITE_LABEL}`,
    );
  };
}

/** A file may omit a namespace, and a cluster-scoped XR composes in any. */
function sharesNamespace(a: KubernetesObject, b: KubernetesObject): boolean {
  return a.namespace === b.namespace || !a.namespace || !b.namespace;
}
