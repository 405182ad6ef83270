/** The rules for an XR that its file or its XRD changes. */
import { xrEditText } from "../inputs/xrs/field-edits.js";
import { heldNote } from "../inputs/xrs/unaffected.js";
import { MOVE_TEXT } from "../pipelines.js";
import type { Sample } from "../samples.js";
import { type Finding, withDoubt, withNotes } from "./finding.js";

const BEFORE_PROMOTION =
  "this second result is for the deployed pipeline, which the XR runs until it is promoted";
const HELD_REMEDY =
  "Move the XR to the current revision first, or check the edit with render and its revision's Composition, and then omit the XR from --xrs and --deployed-xrs";

/** Names the change. An older revision may still read a field that the given one does not. */
export function checkXrEdits(
  found: Finding,
  { heldReason, isBeforePromotion, isCreation, pipelines }: Sample,
): Finding {
  if (pipelines === undefined || isCreation) return found;
  const finding = withNotes(found, isBeforePromotion ? [BEFORE_PROMOTION] : []);
  const { isMoved, xrEdits } = pipelines;
  if (isMoved)
    return withNotes(finding, [`${MOVE_TEXT} another revision or Composition`]);
  if (xrEdits.length === 0) return finding;
  const text = xrEditText(xrEdits);
  if (heldReason === undefined) return withNotes(finding, [text]);
  const doubt = `${text}, and the XR's own revision was not run: it ${heldReason}`;
  return xrEdits.some(({ change }) => change === "removed")
    ? withDoubt(finding, `${doubt}. ${HELD_REMEDY}`)
    : withNotes(finding, [doubt]);
}

/**
 * Reports that the given Composition does not fit the export of an XR on another revision. That is only
 * a note while nothing reaches the XR. Otherwise, the Composition cannot show what an edit does to it.
 */
export function withHeldProblem(
  finding: Finding,
  { pipelines }: Sample,
  heldReason: string,
  problem: string,
): Finding {
  if (pipelines === undefined || pipelines.xrEdits.length === 0)
    return withNotes(finding, [heldNote(heldReason, problem)]);
  return withDoubt(
    finding,
    `it is edited and ${heldReason}, and the given Composition does not fit its export: ${problem}. ${HELD_REMEDY}`,
  );
}
