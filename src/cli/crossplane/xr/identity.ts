import { createHash } from "node:crypto";

import type { JsonObject } from "@bufbuild/protobuf";

import { COMPOSITE_LABEL } from "../../../function/index.js";
import { objectOrEmpty, textOrEmpty } from "../../files/fields.js";
import type { KubernetesObject } from "../../files/kubernetes-object.js";
import { groupOf, isSameKind } from "../kinds.js";
import { compare } from "../../pipeline/requirements.js";
import { ownFieldsOf } from "./own-fields.js";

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
  const uid = textOrEmpty(objectOrEmpty(object["metadata"])["uid"]);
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
  return label === "" ? name : label;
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

/** The `resourceRefs` in an XR's file. Null if it has none, as an XR from Git. */
export function storedReferences(
  { object }: KubernetesObject,
  isLegacy: boolean,
): JsonObject[] | null {
  const { resourceRefs } = ownFieldsOf(object["spec"], isLegacy);
  if (!Array.isArray(resourceRefs)) return null;
  // Crossplane skips references without a name, which its former Resources mode wrote.
  return resourceRefs.map(objectOrEmpty).filter(({ name }) => Boolean(name));
}

export function isReferenceTo(
  reference: JsonObject,
  resource: JsonObject,
): boolean {
  const { name, namespace } = objectOrEmpty(resource["metadata"]);
  const namespaces = [reference["namespace"], namespace].map(textOrEmpty);
  return (
    isSameKind(reference, resource) &&
    reference["name"] === name &&
    (namespaces.includes("") || namespaces[0] === namespaces[1])
  );
}

function sortKey(reference: JsonObject): string {
  return ["apiVersion", "kind", "name", "namespace"]
    .map((field) => textOrEmpty(reference[field]))
    .join("");
}
