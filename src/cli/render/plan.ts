/** The plan of `render`, and the warnings about where it may be wrong. */
import type { JsonObject } from "@bufbuild/protobuf";

import { listed, quoted } from "../../common/errors.js";
import { FileError } from "../files/error.js";
import { objectOrEmpty } from "../files/fields.js";
import { controllerOf } from "../files/kubernetes-object.js";
import type { RenderInputs } from "../pipeline/inputs.js";
import { valueAt } from "../crossplane/overrides.js";
import type { PipelineOutcome } from "../pipeline/pipeline.js";
import {
  describeEntry,
  describeReference,
  nothingObservedError,
  type PlanEntry,
  planOf,
  printPlan,
  refuseDeletions,
  type ResourcesByName,
} from "../crossplane/plan.js";
import { isReferenceTo, storedReferences } from "../crossplane/xr/identity.js";

export interface PlanOptions {
  readonly failOnDelete?: true;
  readonly skipFunction?: readonly string[];
}

/**
 * Prints the plan, and enforces `--fail-on-delete`.
 * @param composed the desired resources as Crossplane would apply them
 * @throws RenderError resource-deleted; FileError file-invalid if the plan may miss a deletion
 */
export function reportPlan(
  inputs: RenderInputs,
  outcome: PipelineOutcome,
  composed: ResourcesByName,
  { failOnDelete, skipFunction }: PlanOptions,
): void {
  const { isLegacy, observed, pool, xr } = inputs;
  const existing = new Map(
    [...observed].map(([name, { object }]) => [name, object]),
  );
  const plan = planOf(existing, composed);
  for (const entry of plan) {
    const warning = warningAbout(entry, inputs);
    if (warning !== null) pool.print(`warning: ${warning}`);
  }
  const references = storedReferences(xr, isLegacy);
  const unknown = unknownReferences(references ?? [], [
    ...existing.values(),
    ...composed.values(),
  ]);
  if (unknown !== null) pool.print(`warning: ${unknown}`);

  const proviso = skipFunction ? ", unless a skipped step would" : "";
  printPlan(plan, (name) => whyDeleted(name, outcome) + proviso, pool.print);
  if (!failOnDelete) return;
  refuseDeletions(plan);
  if (unknown !== null)
    throw new FileError("file-invalid", `--fail-on-delete: ${unknown}`);
  if (observed.size === 0 && references === null) throw nothingObservedError();
}

function whyDeleted(name: string, { responses }: PipelineOutcome): string {
  const last = responses.findLastIndex(({ response }) =>
    Object.hasOwn(response.desired?.resources ?? {}, name),
  );
  const dropping = last === -1 ? undefined : responses[last + 1];
  return dropping === undefined
    ? "no step returns it"
    : `the step ${quoted(dropping.step)} does not return it`;
}

function warningAbout(
  entry: PlanEntry,
  { observed }: RenderInputs,
): string | null {
  const { action, name, resource } = entry;
  const subject = describeEntry(entry);
  const { deletionTimestamp, uid } = objectOrEmpty(resource["metadata"]);
  if (action === "leave behind")
    return `${subject} is left behind without a reference, because the desired resource is of another kind: give that one a new name in the pipeline, so that Crossplane deletes this one`;
  if (action === "keep" && typeof deletionTimestamp === "string")
    return `${subject} is being deleted, and Crossplane then creates it again`;
  // A handwritten file has no UID, and usually omits the owner references too.
  const stored = uid === undefined ? undefined : observed.get(name);
  if (action === "delete" && stored && controllerOf(stored) === null)
    return `${subject} has no controller reference, so Crossplane 2.4 and later leave it behind instead of deleting it`;
  return null;
}

/** Describes the XR's references that are neither observed nor desired. Null if there are none. */
function unknownReferences(
  references: readonly JsonObject[],
  known: readonly JsonObject[],
): string | null {
  const byName = new Map<unknown, JsonObject[]>();
  for (const resource of known) {
    const name = valueAt(resource, ["metadata", "name"]);
    byName.set(name, [...(byName.get(name) ?? []), resource]);
  }
  const missing = references
    .filter(
      (reference) =>
        !byName
          .get(reference["name"])
          ?.some((resource) => isReferenceTo(reference, resource)),
    )
    .map(describeReference);
  return missing.length === 0
    ? null
    : `the XR's resourceRefs list ${listed(missing)}, which --observed-resources lacks, so the plan may miss a deletion`;
}
