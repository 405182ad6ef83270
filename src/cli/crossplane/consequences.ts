/** Why a composed resource is left behind, and what else an action on it affects. */
import type { JsonObject } from "@bufbuild/protobuf";

import { listed, quoted } from "../../common/errors.js";
import { objectOrEmpty, textOrEmpty } from "../files/objects/fields.js";
import { fieldsOfOthers } from "./api-server/field-ownership.js";
import {
  describeReference,
  groupOf,
  isBuiltInGroup,
  isSameKind,
  objectName,
  scopeOfKind,
} from "./kinds.js";
import { pathText, valueAt } from "./overrides.js";
import { OWN_FIELDS, ownFieldsOf } from "./xr/own-fields.js";

export type Consequence =
  | { readonly kind: "other-kind" }
  | Renaming
  | { readonly kind: "nested-pipeline" }
  | { readonly kind: "deletes-claimed-xr"; readonly xr: JsonObject }
  | {
      readonly kind: "deletes-nested";
      readonly references: readonly JsonObject[];
    }
  | { readonly kind: "deletes-external" }
  | { readonly kind: "keeps-external" };

/** A change that makes the provider manage another external resource. */
interface Renaming {
  readonly kind: "other-external-name" | "other-manifest";
  readonly from: string;
  readonly to: string;
}

export const NESTED_PIPELINE: Consequence = { kind: "nested-pipeline" };

const EXTERNAL_NAME = [
  "metadata",
  "annotations",
  "crossplane.io/external-name",
];
const MANIFEST = ["spec", "forProvider", "manifest"];

/** The fields whose change leaves an external resource behind. */
export const NAME_FIELDS: ReadonlyMap<Consequence["kind"], string> = new Map([
  ["other-external-name", pathText(EXTERNAL_NAME)],
  ["other-manifest", pathText(MANIFEST)],
]);

const PROVIDER_KUBERNETES = [
  "kubernetes.crossplane.io",
  "kubernetes.m.crossplane.io",
];

/**
 * Returns null if the desired resource is an update of the existing one.
 * @param previous the resource that the pipeline desired before, if it is known
 */
export function whyLeftBehind(
  existing: JsonObject,
  wanted: JsonObject,
  previous: JsonObject | undefined,
): Consequence | null {
  if (!isSameKind(wanted, existing)) return { kind: "other-kind" };
  return (
    otherManifest(existing, wanted) ??
    otherExternalName(existing, wanted, previous)
  );
}

/** Returns null for a resource that is neither managed nor nested. */
export function deletedWith(resource: JsonObject): Consequence | null {
  if (isNested(resource)) return nestedDeletion(resource);
  if (keepsExternalResource(resource)) return { kind: "keeps-external" };
  const isManaged = valueAt(resource, ["spec", "forProvider"]) !== undefined;
  return isManaged ? { kind: "deletes-external" } : null;
}

/** Whether a composed resource is an XR or a claim, which has composed resources of its own. */
export function isNested(resource: JsonObject): boolean {
  const own = ownFieldsOf(resource);
  return OWN_FIELDS.some((name) => name in own);
}

export function consequenceText(consequence: Consequence | null): string {
  switch (consequence?.kind) {
    case undefined:
      return "";
    case "other-kind":
      return "the desired resource is of another kind";
    case "other-external-name":
      return `its external name changes ${fromTo(consequence)}, so the provider stops managing the old external resource`;
    case "other-manifest":
      return `its manifest changes ${fromTo(consequence)}, so the provider stops managing the old object`;
    case "nested-pipeline":
      return "it is a nested XR, whose own pipeline was not run";
    case "deletes-claimed-xr":
      return `it is a claim, so ${describeReference(consequence.xr)} and its resources are deleted with it`;
    case "deletes-nested": {
      const names = listed(consequence.references.map(describeReference));
      return `it is a nested XR, so its own resources are deleted with it${names && `: ${names}`}`;
    }
    case "deletes-external":
      return "its external resource is deleted with it";
    case "keeps-external":
      return "its policy keeps the external resource";
  }
}

function fromTo({ from, to }: Renaming): string {
  return `from ${quoted(from, 2_000)} to ${quoted(to, 2_000)}`;
}

/** provider-kubernetes looks only for the object that the current manifest names. */
function otherManifest(
  existing: JsonObject,
  wanted: JsonObject,
): Renaming | null {
  const isObject =
    existing["kind"] === "Object" &&
    PROVIDER_KUBERNETES.includes(groupOf(textOrEmpty(existing["apiVersion"])));
  if (!isObject) return null;
  const [from, to] = [manifestIdentity(existing), manifestIdentity(wanted)];
  return from === null || to === null || from === to
    ? null
    : { kind: "other-manifest", from, to };
}

/** For example `Deployment.apps shop/web`. Null if the Object has no manifest with a kind. */
function manifestIdentity(object: JsonObject): string | null {
  const patched = patchedPaths(object);
  const manifest = valueAt(object, MANIFEST);
  const field = (...path: string[]) =>
    patched.includes(pathText(path))
      ? "(patched)"
      : textOrEmpty(valueAt(manifest, path));
  const [apiVersion, kind] = [field("apiVersion"), field("kind")];
  if (kind === "") return null;
  const name =
    field("metadata", "name") ||
    textOrEmpty(valueAt(object, ["metadata", "name"]));
  const isClusterScoped = scopeOfKind(apiVersion, kind, null) === "cluster";
  const namespace = isClusterScoped ? "" : field("metadata", "namespace");
  const type = [kind, groupOf(apiVersion)].filter(Boolean).join(".");
  return `${type} ${objectName({ metadata: { name, namespace } })}`;
}

/** The fields of the manifest that an Object's `references` fill in from other objects. */
function patchedPaths(object: JsonObject): string[] {
  const references = valueAt(object, ["spec", "references"]);
  return (Array.isArray(references) ? references : []).map((one) =>
    textOrEmpty(
      valueAt(one, ["toFieldPath"]) ??
        valueAt(one, ["patchesFrom", "fieldPath"]),
    ),
  );
}

function otherExternalName(
  existing: JsonObject,
  wanted: JsonObject,
  previous: JsonObject | undefined,
): Renaming | null {
  if (isBuiltInGroup(textOrEmpty(existing["apiVersion"]))) return null;
  let [from, to] = [externalNameOf(existing), externalNameOf(wanted)];
  // If only one version sets the annotation, the other gets the provider's default. An annotation
  // that the provider has set stays when Crossplane no longer applies it.
  if (previous && (externalNameOf(previous) === "") !== (to === "")) {
    const byDefault = textOrEmpty(valueAt(existing, ["metadata", "name"]));
    from ||= byDefault;
    to ||= externalNameOf(fieldsOfOthers(existing) ?? {}) || byDefault;
  }
  return from === "" || to === "" || from === to
    ? null
    : { kind: "other-external-name", from, to };
}

function externalNameOf(resource: JsonObject): string {
  return textOrEmpty(valueAt(resource, EXTERNAL_NAME));
}

function nestedDeletion(resource: JsonObject): Consequence {
  const { resourceRef, resourceRefs } = ownFieldsOf(resource);
  if (resourceRef !== undefined && resourceRefs === undefined)
    return { kind: "deletes-claimed-xr", xr: objectOrEmpty(resourceRef) };
  const references = Array.isArray(resourceRefs) ? resourceRefs : [];
  return { kind: "deletes-nested", references: references.map(objectOrEmpty) };
}

/** Whether a managed resource's policies keep the provider from deleting the external resource. */
function keepsExternalResource({ spec }: JsonObject): boolean {
  const { deletionPolicy, managementPolicies } = objectOrEmpty(spec);
  const policies = Array.isArray(managementPolicies)
    ? managementPolicies
    : ["*"];
  const isDeleted =
    policies.includes("Delete") ||
    (policies.includes("*") && deletionPolicy !== "Orphan");
  return !isDeleted;
}
