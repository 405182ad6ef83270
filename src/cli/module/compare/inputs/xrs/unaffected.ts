/** Finds the XRs that a Composition change does not affect. */
import type { JsonObject } from "@bufbuild/protobuf";

import { printable } from "../../../../../common/errors.js";
import {
  objectOrEmpty,
  textOrEmpty,
} from "../../../../files/objects/fields.js";
import type { KubernetesObject } from "../../../../files/objects/kubernetes-object.js";
import { unmatchedLabel } from "../../../../crossplane/selection.js";
import {
  type FoundXr,
  ownFieldsOf,
  type XrStyle,
} from "../../../../crossplane/xr/own-fields.js";
import { idleState } from "../../../../crossplane/xr/stored-xr.js";

/** What keeps a rollout from reaching an XR. */
export interface Hold {
  /** An idle XR is paused or being deleted. */
  readonly cause: "idle" | "manual" | "selector";
  readonly reason: string;
}

/**
 * Returns null if a rollout affects the XR. Mirrors Crossplane's `APIRevisionFetcher`.
 * @param input the Input of the step that runs the module
 * @param composition the Composition, if known; its revision inherits its labels
 */
export function findHold(
  xr: JsonObject,
  input: JsonObject,
  composition: KubernetesObject | null,
  style?: XrStyle,
): Hold | null {
  const state = idleState(xr, composition, style);
  if (state !== null)
    return {
      cause: "idle",
      reason: state === "paused" ? "paused" : "being deleted",
    };
  if (!isChosenByRevision(input)) return null;
  const fields = ownFieldsOf(xr, style);
  if (fields["compositionUpdatePolicy"] === "Manual") {
    const revision = revisionOf(xr, style);
    const reason = `stays on revision ${printable(revision, 300)} (compositionUpdatePolicy: Manual)`;
    return revision === "" ? null : { cause: "manual", reason };
  }
  if (composition === null) return null;
  const labels = new Map([
    ...composition.labels,
    ["crossplane.io/composition-name", composition.name],
  ]);
  const unmatched = unmatchedLabel(
    objectOrEmpty(fields["compositionRevisionSelector"]),
    labels,
  );
  if (unmatched === null) return null;
  const reason = `selects revisions with ${printable(`${unmatched.name}=${unmatched.value}`, 400)}, a label that the Composition lacks`;
  return { cause: "selector", reason };
}

/** Whether an XR's state in the cluster counts as the result of its Composition's current revision. */
export type IsCurrent = (
  found: FoundXr,
  composition: KubernetesObject,
  needsEvidence: boolean,
) => boolean;

/**
 * The exported XRs that follow a Composition show its current revision. Without one, only a Manual
 * XR counts as held back, because a promotion moves the others with no further check.
 */
export function createRevisionCheck(exported: readonly FoundXr[]): IsCurrent {
  const byComposition = new Map<KubernetesObject, ReadonlySet<string>>();
  return (found, composition, needsEvidence) => {
    const current =
      byComposition.get(composition) ?? currentRevisions(exported, composition);
    byComposition.set(composition, current);
    const { object } = found.xr;
    return current.size > 0 || needsEvidence
      ? current.has(revisionOf(object, found))
      : ownFieldsOf(object, found)["compositionUpdatePolicy"] !== "Manual";
  };
}

function currentRevisions(
  exported: readonly FoundXr[],
  composition: KubernetesObject,
): Set<string> {
  const revisions = new Set<string>();
  for (const found of exported) {
    const { object } = found.xr;
    const reference = objectOrEmpty(
      ownFieldsOf(object, found)["compositionRef"],
    );
    if ((reference["name"] ?? composition.name) !== composition.name) continue;
    if (findHold(object, {}, composition, found) === null)
      revisions.add(revisionOf(object, found));
  }
  revisions.delete("");
  return revisions;
}

/** The name of the XR's CompositionRevision, or "". */
export function revisionOf(xr: JsonObject, style?: XrStyle): string {
  const reference = ownFieldsOf(xr, style)["compositionRevisionRef"];
  return textOrEmpty(objectOrEmpty(reference)["name"]);
}

/** With `module.from` or an unpinned tag, the module changes without a new revision. */
function isChosenByRevision(input: JsonObject): boolean {
  const { from, oci } = objectOrEmpty(input["module"]);
  if (from) return false;
  const { ref, expectedDigest } = objectOrEmpty(oci);
  return (
    ref === undefined ||
    textOrEmpty(ref).includes("@") ||
    textOrEmpty(expectedDigest).trim() !== ""
  );
}

/** Describes a problem that an XR has only once it moves to the compared Composition. */
export function heldNote(heldReason: string, problem: string): string {
  return `${heldReason}. Resolve this before you move it to this Composition's revision: ${problem}`;
}
