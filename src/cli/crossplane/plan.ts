/** What Crossplane does with an XR's composed resources after a pipeline has run. */
import type { JsonObject } from "@bufbuild/protobuf";

import { quoted } from "../../common/errors.js";
import { compare } from "../common/compare-strings.js";
import type { Warning } from "../common/diagnostics.js";
import { objectOrEmpty } from "../files/objects/fields.js";
import { controllerOf } from "../files/objects/kubernetes-object.js";
import {
  type Consequence,
  consequenceText,
  deletedWith,
  isNested,
  NESTED_PIPELINE,
  whyLeftBehind,
} from "./consequences.js";
import { describeResource, isSameKind, storedUid } from "./kinds.js";
import type { Reconcile, ResourcesByName } from "./reconcile.js";

export const ACTIONS = ["create", "keep", "leave behind", "delete"] as const;

export interface PlanEntry {
  readonly action: (typeof ACTIONS)[number];
  /** The resource's name in the pipeline. */
  readonly name: string;
  /** The desired resource for `create`, and otherwise the observed one. */
  readonly resource: JsonObject;
  readonly consequence: Consequence | null;
}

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
      entries.push({ action: "create", name, resource, consequence: null });
  }
  return entries.sort(
    (a, b) =>
      ACTIONS.indexOf(a.action) - ACTIONS.indexOf(b.action) ||
      compare(a.name, b.name),
  );
}

export function observedResources({
  observed,
}: Pick<Reconcile, "observed">): ResourcesByName {
  return new Map([...observed].map(([name, { object }]) => [name, object]));
}

function actionOn(
  existing: JsonObject,
  wanted: JsonObject | undefined,
  previous: JsonObject | undefined,
): Pick<PlanEntry, "action" | "consequence"> {
  if (wanted === undefined)
    return { action: "delete", consequence: deletedWith(existing) };
  const abandonment = whyLeftBehind(existing, wanted, previous);
  if (abandonment !== null)
    return { action: "leave behind", consequence: abandonment };
  const consequence = isNested(existing) ? NESTED_PIPELINE : null;
  return { action: "keep", consequence };
}

/** Warns about entries whose effect is probably not the intended one. */
export function planWarnings(
  plan: readonly PlanEntry[],
  { observed }: Reconcile,
): Warning[] {
  return plan.flatMap((entry): Warning[] => {
    const { action, consequence, name, resource } = entry;
    const subject = describeEntry(entry);
    const { deletionTimestamp } = objectOrEmpty(resource["metadata"]);
    if (action === "leave behind") {
      const detail = consequenceText(consequence);
      const message =
        consequence?.kind === "other-kind"
          ? `${subject} is left behind without a reference, because ${detail}: give that one a new name in the pipeline, so that Crossplane deletes this one`
          : `${subject} leaves its external resource behind: ${detail}`;
      return [{ code: "resource-left-behind", message }];
    }
    if (action === "keep" && typeof deletionTimestamp === "string") {
      const message = `${subject} is being deleted, and Crossplane then creates it again`;
      return [{ code: "resource-recreated", message }];
    }
    // A handwritten file has no UID, and usually omits the owner references too.
    const stored = storedUid(resource) === "" ? undefined : observed.get(name);
    if (action === "delete" && stored && controllerOf(stored) === null) {
      const message = `${subject} has no controller reference, so Crossplane 2.4 and later leave it behind instead of deleting it`;
      return [{ code: "resource-left-behind", message }];
    }
    return [];
  });
}

/** The resource's name in the pipeline, then its kind and its own name. */
export function describeEntry({ name, resource }: PlanEntry): string {
  return `${quoted(name)} (${describeResource(resource)})`;
}
