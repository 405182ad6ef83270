import { createHash } from "node:crypto";

import type { JsonObject } from "@bufbuild/protobuf";

import { COMPOSITE_LABEL } from "../../../function/index.js";
import { compare } from "../../common/compare-strings.js";
import {
  list,
  member,
  objectOrEmpty,
  optionalText,
  path,
  textOrEmpty,
} from "../../files/objects/fields.js";
import type { KubernetesObject } from "../../files/objects/kubernetes-object.js";
import { groupOf, storedUid } from "../kinds.js";
import type { FoundXr } from "./own-fields.js";

const NAME =
  /^(?=.{1,253}$)[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$/u;
/** Describes {@link isName} in error messages. */
export const NAME_RULE =
  "at most 253 lowercase letters, digits, hyphens and dots, starting and ending with a letter or digit";

/** Whether a string is a valid Kubernetes object name (a DNS subdomain). */
export function isName(text: string): boolean {
  return NAME.test(text);
}

/** Like {@link isName}, but objects in the RBAC group may have colons in their names. */
export function isResourceName(name: string, apiVersion: string): boolean {
  const isRbac = groupOf(apiVersion) === "rbac.authorization.k8s.io";
  return isName(isRbac ? name.replaceAll(":", "") : name);
}

/**
 * Returns an XR's UID. If it has none, derives one as `crossplane render` does: a version 5 UUID of
 * kind, namespace and name in the nil UUID namespace.
 */
export function uidOf(xr: KubernetesObject): string {
  const { apiVersion, kind, namespace, name, object } = xr;
  const uid = storedUid(object);
  if (uid !== "") return uid;
  const type = apiVersion.includes("/") ? apiVersion : `/${apiVersion}`;
  const bytes = createHash("sha1")
    .update(Buffer.alloc(16))
    .update(`${type}, Kind=${kind}\0${namespace}\0${name}`)
    .digest()
    .subarray(0, 16);
  bytes.writeUInt8((bytes.readUInt8(6) & 0x0f) | 0x50, 6);
  bytes.writeUInt8((bytes.readUInt8(8) & 0x3f) | 0x80, 8);
  const hex = bytes.toString("hex");
  return hex.replace(/^(.{8})(.{4})(.{4})(.{4})/u, "$1-$2-$3-$4-");
}

/** The name of the outermost XR, which prefixes generated names. */
export function rootNameOf({ labels, name }: KubernetesObject): string {
  const label = labels.get(COMPOSITE_LABEL) ?? "";
  // The XR of a handwritten request may have no name.
  return label || name || "example";
}

/** Builds an XR's `resourceRefs`, in Crossplane's order. */
export function referencesTo(
  resources: readonly JsonObject[],
  xr: KubernetesObject,
): JsonObject[] {
  return resources
    .map(({ apiVersion, kind, metadata }) => {
      const { name, namespace } = objectOrEmpty(metadata);
      const reference = { apiVersion, kind, name } as JsonObject;
      // A namespaced XR's references omit the namespace, because it is always the XR's own.
      const needsNamespace = xr.namespace === "" && namespace !== undefined;
      return needsNamespace ? { ...reference, namespace } : reference;
    })
    .toSorted((a, b) => compare(sortKey(a), sortKey(b)));
}

/** An entry of an XR's `resourceRefs`. */
export interface ResourceReference {
  readonly apiVersion: string;
  readonly kind: string;
  readonly name: string;
  /** Where Crossplane looks for the object. Empty if it is cluster-scoped, or the XR's file has none. */
  readonly namespace: string;
}

/**
 * The `resourceRefs` in an XR's file. Null if it has none, as an XR from Git.
 * @throws FileError file-invalid
 */
export function storedReferences({
  isLegacy,
  xr,
}: FoundXr): ResourceReference[] | null {
  const own = path(xr.root, "spec", ...(isLegacy ? [] : ["crossplane"]));
  const references = member(own, "resourceRefs");
  if ((references.value ?? null) === null) return null;
  return (
    list(references)
      .map((reference) => {
        const field = (name: string) => optionalText(member(reference, name));
        return {
          apiVersion: field("apiVersion"),
          kind: field("kind"),
          name: field("name"),
          namespace: xr.namespace || field("namespace"),
        };
      })
      // Crossplane skips references without a name, which its former Resources mode wrote.
      .filter(({ name }) => name !== "")
  );
}

/**
 * Returns a function that finds the objects that a reference may mean, in any API version. A
 * reference or an object without a namespace matches any namespace.
 */
export function createReferenceLookup(
  objects: readonly KubernetesObject[],
): (reference: ResourceReference) => KubernetesObject[] {
  const keyOf = ({ apiVersion, kind, name }: ResourceReference): string =>
    JSON.stringify([groupOf(apiVersion), kind, name]);
  const anywhere = Map.groupBy(objects, keyOf);
  const byNamespace = Map.groupBy(objects, (one) => keyOf(one) + one.namespace);
  return (reference) => {
    const key = keyOf(reference);
    if (reference.namespace === "") return anywhere.get(key) ?? [];
    return [key + reference.namespace, key].flatMap(
      (one) => byNamespace.get(one) ?? [],
    );
  };
}

function sortKey(reference: JsonObject): string {
  return ["apiVersion", "kind", "name", "namespace"]
    .map((field) => textOrEmpty(reference[field]))
    .join("");
}
