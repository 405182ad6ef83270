/** Finds the edits of `--new-composition` that the compared XRs do not test. */
import { quoted } from "../../../../../common/errors.js";
import { describeType, isSameKind } from "../../../../crossplane/kinds.js";
import { candidateOf } from "../../../../crossplane/selection.js";
import type { KubernetesObject } from "../../../../files/objects/kubernetes-object.js";
import type { Samples, Unusable } from "../../samples.js";
import { serverOf } from "../../versions.js";
import { isSameComposition, stepsOf } from "./composition-files.js";
import { isSelected, type Shared } from "./selection.js";

/**
 * @param xrs all objects in `--xrs`
 * @param compared the deployed or added Compositions for which an XR is compared
 */
export function untestedEdits(
  xrs: readonly KubernetesObject[],
  compared: ReadonlySet<KubernetesObject | null>,
  { compareContext, compositions, newCompositions, options }: Shared,
): Pick<Samples, "notes" | "unusable"> {
  const notes: string[] = [];
  const unusable: Unusable[] = [];
  // A switch from a server changes the Function on purpose, and for one function at a time.
  if (serverOf(compareContext.versions) !== undefined)
    return { notes, unusable };
  for (const edited of newCompositions ?? []) {
    const deployed = compositions.find(({ name }) => name === edited.name);
    if (compared.has(deployed ?? edited)) {
      if (deployed) notes.push(...newFunctionNotes(deployed, edited));
      continue;
    }
    if (
      isSelected(options) ||
      (deployed && isSameComposition(deployed, edited))
    )
      continue;
    const { type } = candidateOf(deployed ?? edited);
    const hasKind = xrs.some(({ object }) => isSameKind({ ...type }, object));
    if (deployed === undefined || hasKind)
      notes.push(
        `the Composition ${quoted(edited.name)} is ${deployed ? "edited" : "added"}, and no XR was compared for it`,
      );
    else
      unusable.push({
        name: `Composition/${edited.name}`,
        reason: `it is edited, and --xrs has no ${describeType(type)}: export that kind, or pass an example XR if none exists`,
      });
  }
  return { notes, unusable };
}

/** A function-wasm step runs locally, whichever Function it names. */
function newFunctionNotes(
  deployed: KubernetesObject,
  edited: KubernetesObject,
): string[] {
  const before = stepsOf(deployed);
  return stepsOf(edited)
    .filter(({ functionName, name }) => {
      const counterpart = before.find((one) => one.name === name);
      const known = counterpart === undefined ? before : [counterpart];
      return known.every((one) => one.functionName !== functionName);
    })
    .map(
      ({ functionName, name }) =>
        `the step ${quoted(name)} of the Composition ${quoted(edited.name)} now calls the Function ${quoted(functionName)}: check that it is installed, and permits the step`,
    );
}
