/** Pruning deletes an XR whose file is gone, so each of its resources is a loss. */
import { planOf } from "../../../crossplane/plan.js";
import type { Difference } from "../diff/differences.js";
import type { DeletedXr } from "../samples.js";
import { effectOf } from "./effects.js";
import { type Finding, withDoubt } from "./finding.js";

const DELETED =
  "--deployed-xrs has its file and --xrs does not, so the XR is deleted, renamed or moved";

const REMOVED: Difference = {
  part: "composite",
  name: null,
  kind: null,
  field: "",
  path: [],
  change: "removed",
  old: undefined,
  new: undefined,
  isSecret: false,
};

export function deletionFinding({
  missing,
  name,
  resources,
}: DeletedXr): Finding {
  const effects = planOf(resources, new Map()).map((entry) =>
    effectOf(entry, resources),
  );
  const finding: Finding = {
    name,
    verdict: "changed",
    reason: null,
    resources: effects.length,
    differences: [
      REMOVED,
      ...effects.map(({ kind, name }): Difference => ({
        ...REMOVED,
        part: "resource",
        name,
        kind,
      })),
    ],
    effects,
    notes: [DELETED],
  };
  return missing.reduce(withDoubt, finding);
}
