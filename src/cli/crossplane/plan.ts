/** What Crossplane does with an XR's composed resources after a pipeline has run. */
import type { JsonObject } from "@bufbuild/protobuf";

import { listed, quoted } from "../../common/errors.js";
import { compare } from "../common/compare-strings.js";
import type { Warning } from "../common/diagnostics.js";
import { objectOrEmpty } from "../files/objects/fields.js";
import { controllerOf } from "../files/objects/kubernetes-object.js";
import {
  describeReference,
  describeResource,
  isSameKind,
  storedUid,
} from "./kinds.js";
import type { Reconcile, ResourcesByName } from "./reconcile.js";
import { OWN_FIELDS, ownFieldsOf } from "./xr/own-fields.js";

export const ACTIONS = ["create", "keep", "leave behind", "delete"] as const;

export interface PlanEntry {
  readonly action: (typeof ACTIONS)[number];
  /** The resource's name in the pipeline. */
  readonly name: string;
  /** The desired resource for `create`, and otherwise the observed one. */
  readonly resource: JsonObject;
}

/** Returns one entry for each affected object, with the deletions last. */
export function planOf(
  observed: ResourcesByName,
  desired: ResourcesByName,
): PlanEntry[] {
  const entries: PlanEntry[] = [];
  for (const [name, resource] of observed) {
    const wanted = desired.get(name);
    if (wanted === undefined)
      entries.push({ action: "delete", name, resource });
    else if (isSameKind(wanted, resource))
      entries.push({ action: "keep", name, resource });
    else entries.push({ action: "leave behind", name, resource });
  }
  for (const [name, resource] of desired) {
    const existing = observed.get(name);
    if (existing === undefined || !isSameKind(existing, resource))
      entries.push({ action: "create", name, resource });
  }
  return entries.sort(
    (a, b) =>
      ACTIONS.indexOf(a.action) - ACTIONS.indexOf(b.action) ||
      compare(a.name, b.name),
  );
}

/** Warns about entries whose effect is probably not the intended one. */
export function planWarnings(
  plan: readonly PlanEntry[],
  { observed }: Reconcile,
): Warning[] {
  return plan.flatMap((entry): Warning[] => {
    const { action, name, resource } = entry;
    const subject = describeEntry(entry);
    const { deletionTimestamp } = objectOrEmpty(resource["metadata"]);
    if (action === "leave behind") {
      const message = `${subject} is left behind without a reference, because the desired resource is of another kind: give that one a new name in the pipeline, so that Crossplane deletes this one`;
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

/** Says what else is deleted with a nested XR or claim. Null for any other resource. */
export function nestedDeletion(resource: JsonObject): string | null {
  if (!isNested(resource)) return null;
  const { resourceRef, resourceRefs } = ownFieldsOf(resource);
  if (resourceRef !== undefined && resourceRefs === undefined)
    return `it is a claim, so ${describeReference(objectOrEmpty(resourceRef))} and its resources are deleted with it`;
  const references = Array.isArray(resourceRefs) ? resourceRefs : [];
  const names = listed(references.map(objectOrEmpty).map(describeReference));
  return `it is a nested XR, so its own resources are deleted with it${names && `: ${names}`}`;
}

/** Whether a managed resource's policies keep the provider from deleting the external resource. */
export function keepsExternalResource({ spec }: JsonObject): boolean {
  const { deletionPolicy, managementPolicies } = objectOrEmpty(spec);
  const policies = Array.isArray(managementPolicies)
    ? managementPolicies
    : ["*"];
  const isDeleted =
    policies.includes("Delete") ||
    (policies.includes("*") && deletionPolicy !== "Orphan");
  return !isDeleted;
}
