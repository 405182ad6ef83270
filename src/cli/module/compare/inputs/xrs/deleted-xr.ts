/** Finds what an exported XR takes with it when a pull request deletes its file. */
import { observe } from "../../../../crossplane/observed.js";
import { observedResources } from "../../../../crossplane/plan.js";
import { boundXrName } from "../../../../crossplane/xr/claim.js";
import { isDeleting } from "../../../../crossplane/xr/deletion.js";
import type { ExportedXr } from "../../../../pipeline/read-xr.js";
import { type SampleResult, type Shared, unusable } from "./selection.js";

/** Returns the XR's resources. No pipeline runs, so its Composition need not be among the inputs. */
export function deletionResult(
  exported: ExportedXr,
  { compareContext, files }: Shared,
): SampleResult {
  const { assigned, xr } = exported;
  if (isDeleting(xr.object))
    return { kind: "unaffected", reason: "being deleted" };
  if (boundXrName(xr) !== "" && xr.namespace !== "" && assigned.length === 0)
    return unusable(
      "its file is deleted, and --xrs lacks the claim's XR: export that too",
    );
  const { diagnostics } = files.pool;
  const observation = observe(
    exported,
    assigned,
    files.exportedKinds,
    diagnostics,
  );
  const gaps = [...files.gaps, ...observation.gaps];
  compareContext.needs.push({
    observed: gaps.flatMap((gap) => gap.missing ?? []),
  });
  return {
    kind: "deleted",
    resources: observedResources(observation),
    missing: gaps.map(({ message }) => message),
  };
}
