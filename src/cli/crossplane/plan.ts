/** What Crossplane does with an XR's composed resources after a pipeline has run. */
import type { JsonObject } from "@bufbuild/protobuf";

import { listed, quoted } from "../../common/errors.js";
import { compare } from "../common/compare-strings.js";
import type { Warning } from "../common/diagnostics.js";
import { objectOrEmpty, textOrEmpty } from "../files/objects/fields.js";
import { controllerOf } from "../files/objects/kubernetes-object.js";
import { fieldsOfOthers } from "./api-server/field-ownership.js";
import {
  describeReference,
  describeResource,
  isBuiltInGroup,
  isSameKind,
  storedUid,
} from "./kinds.js";
import { valueAt } from "./overrides.js";
import type { Reconcile, ResourcesByName } from "./reconcile.js";
import { OWN_FIELDS, ownFieldsOf } from "./xr/own-fields.js";

export const ACTIONS = ["create", "keep", "leave behind", "delete"] as const;

const EXTERNAL_NAME = [
  "metadata",
  "annotations",
  "crossplane.io/external-name",
];

export interface PlanEntry {
  readonly action: (typeof ACTIONS)[number];
  /** The resource's name in the pipeline. */
  readonly name: string;
  /** The desired resource for `create`, and otherwise the observed one. */
  readonly resource: JsonObject;
  /** Why the resource is left behind, or what else the action affects. */
  readonly detail: string | null;
}

const OTHER_KIND = "the desired resource is of another kind";

/**
 * Returns one entry for each affected object, with the deletions last.
 * @param previous the resources that the pipeline desired before, if they are known
 */
export function planOf(
  observed: ResourcesByName,
  desired: ResourcesByName,
  previous?: ResourcesByName,
): PlanEntry[] {
  const entries: PlanEntry[] = [];
  for (const [name, resource] of observed) {
    const action = actionOn(resource, desired.get(name), previous?.get(name));
    entries.push({ name, resource, ...action });
  }
  for (const [name, resource] of desired) {
    const existing = observed.get(name);
    if (existing === undefined || !isSameKind(existing, resource))
      entries.push({ action: "create", name, resource, detail: null });
  }
  return entries.sort(
    (a, b) =>
      ACTIONS.indexOf(a.action) - ACTIONS.indexOf(b.action) ||
      compare(a.name, b.name),
  );
}

export function observedResources({ observed }: Reconcile): ResourcesByName {
  return new Map([...observed].map(([name, { object }]) => [name, object]));
}

function actionOn(
  existing: JsonObject,
  wanted: JsonObject | undefined,
  previous: JsonObject | undefined,
): Pick<PlanEntry, "action" | "detail"> {
  if (wanted === undefined)
    return { action: "delete", detail: deletedWith(existing) };
  if (!isSameKind(wanted, existing))
    return { action: "leave behind", detail: OTHER_KIND };
  const renaming = externalRenaming(existing, wanted, previous);
  if (renaming !== null) return { action: "leave behind", detail: renaming };
  const nested = "it is a nested XR, whose own pipeline was not run";
  return { action: "keep", detail: isNested(existing) ? nested : null };
}

/** Describes a change that makes the provider manage another external resource, or returns null. */
function externalRenaming(
  existing: JsonObject,
  wanted: JsonObject,
  previous: JsonObject | undefined,
): string | null {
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
    : `its external name changes from ${quoted(from, 2_000)} to ${quoted(to, 2_000)}, so the provider stops managing the old external resource`;
}

function externalNameOf(resource: JsonObject): string {
  return textOrEmpty(valueAt(resource, EXTERNAL_NAME));
}

/** Warns about entries whose effect is probably not the intended one. */
export function planWarnings(
  plan: readonly PlanEntry[],
  { observed }: Reconcile,
): Warning[] {
  return plan.flatMap((entry): Warning[] => {
    const { action, detail, name, resource } = entry;
    const subject = describeEntry(entry);
    const { deletionTimestamp } = objectOrEmpty(resource["metadata"]);
    if (action === "leave behind") {
      const message =
        detail === OTHER_KIND
          ? `${subject} is left behind without a reference, because ${detail}: give that one a new name in the pipeline, so that Crossplane deletes this one`
          : `${subject} leaves its external resource behind: ${detail ?? ""}`;
      return [{ code: "resource-left-behind", message }];
    }
    if (action === "keep" && typeof deletionTimestamp === "string") {
      const message = `${subject} is being deleted, and Crossplane then creates it again`;
      return [{ code: "resource-recreated", message }];
    }
    // A handwritten file has no UID, and usually omits the owner references too.
    const stored = storedUid(resource) === "" ? undefined : observed.get(name);
    if (action === "delete" && stored && controllerOf(stored) === null) {
      const message = `${subject} has no controller reference, so versions of Crossplane after 2.4.0-rc.0 leave it behind instead of deleting it`;
      return [{ code: "resource-left-behind", message }];
    }
    return [];
  });
}

/** The resource's name in the pipeline, then its kind and its own name. */
export function describeEntry({ name, resource }: PlanEntry): string {
  return `${quoted(name)} (${describeResource(resource)})`;
}

/** Whether a composed resource is an XR or a claim, which has composed resources of its own. */
export function isNested(resource: JsonObject): boolean {
  const own = ownFieldsOf(resource);
  return OWN_FIELDS.some((name) => name in own);
}

/** Says what else is deleted with a resource. Null if it is neither managed nor nested. */
function deletedWith(resource: JsonObject): string | null {
  if (isNested(resource)) return nestedDeletion(resource);
  if (keepsExternalResource(resource))
    return "its policy keeps the external resource";
  return valueAt(resource, ["spec", "forProvider"]) === undefined
    ? null
    : "its external resource is deleted with it";
}

function nestedDeletion(resource: JsonObject): string {
  const { resourceRef, resourceRefs } = ownFieldsOf(resource);
  if (resourceRef !== undefined && resourceRefs === undefined)
    return `it is a claim, so ${describeReference(objectOrEmpty(resourceRef))} and its resources are deleted with it`;
  const references = Array.isArray(resourceRefs) ? resourceRefs : [];
  const names = listed(references.map(objectOrEmpty).map(describeReference));
  return `it is a nested XR, so its own resources are deleted with it${names && `: ${names}`}`;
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
