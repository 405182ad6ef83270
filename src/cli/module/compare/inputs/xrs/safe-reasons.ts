/** Decides whether an exported XR may pass without a comparison. */
import { isDeleting } from "../../../../crossplane/xr/deletion.js";
import { MOVE_TEXT } from "../../pipelines.js";
import { type ChangedXr, isChanged } from "./changed-xr.js";
import { xrEditText } from "./field-edits.js";
import { type SampleResult, unusable } from "./selection.js";

/**
 * Returns an XR's results if there is a safe reason for them. Any other XR is inconclusive, so a new
 * way to skip an XR cannot pass an edit.
 */
export function requireSafeReason(
  results: readonly SampleResult[],
  changed: ChangedXr,
): readonly SampleResult[] {
  // Its export is compared with what the pull request makes of it, or it is inconclusive already.
  if (results.some(({ kind }) => kind === "sample" || kind === "unusable"))
    return results;
  // Its file and its XRD change nothing, and its result says why no edited pipeline reaches it.
  if (!isChanged(changed)) return results;
  // Its resources are being deleted anyway.
  if (isDeleting(changed.exported.xr.object)) return results;

  const reason =
    changed.move === "composition"
      ? `${MOVE_TEXT} a Composition that is not among the inputs: check the name, and pass that Composition too`
      : `${changeText(changed)}, and its Composition is not among the inputs: pass that Composition and its XRD too`;
  return [unusable(reason)];
}

function changeText({ move, xrEdits }: ChangedXr): string {
  return move === null ? xrEditText(xrEdits) : `${MOVE_TEXT} another revision`;
}
