/** Checks the edits of `--new-composition` when `<old>` and `<new>` are given. */
import { isDeepStrictEqual } from "node:util";

import { listed, quoted } from "../../../../../common/errors.js";
import { isWasmInput } from "../../../../files/objects/steps.js";
import type { Step } from "../../../../pipeline/composition.js";
import type { RenderInputs } from "../../../../pipeline/inputs.js";
import { type Both, mapSides } from "../../sides.js";
import { isModule, serverOf, type Versions } from "../../versions.js";
import { credentialsWithoutSecret, needsSecretText } from "../credentials.js";

/**
 * Returns why the compared steps cannot stand for the edit, or null if they can.
 * @param compared the names of the compared steps
 */
export function editProblem(
  pipelines: Both<readonly Step[]>,
  compared: readonly string[],
  versions: Versions,
): string | null {
  // Only two modules are compared as whole pipelines.
  const problem =
    serverOf(versions) === undefined ? null : otherEdit(pipelines, compared);
  if (problem !== null) return problem;
  for (const name of compared) {
    const edited = pipelines.new.find((one) => one.name === name);
    if (edited === undefined)
      return `the step ${quoted(name)} is missing: omit <old> and <new> to compare the two pipelines`;
    if (isModule(versions.new) && !isSwitched(edited, pipelines.old))
      return `the step ${quoted(name)} is not switched: expected function-wasm in its functionRef, and a wasm.fn.crossplane.io Input`;
  }
  return null;
}

function otherEdit(
  pipelines: Both<readonly Step[]>,
  compared: readonly string[],
): string | null {
  const names = mapSides(pipelines, (steps) =>
    steps.map(({ name }) => quoted(name)),
  );
  if (!isDeepStrictEqual(names.old, names.new))
    return `expected the steps ${listed(names.old)} in this order, got ${listed(names.new)}`;
  const other = pipelines.old.find(
    (step, at) =>
      !compared.includes(step.name) &&
      !isDeepStrictEqual(step, pipelines.new[at]),
  );
  return other === undefined
    ? null
    : `the step ${quoted(other.name)} is edited too, and is not compared: change one function at a time`;
}

function isSwitched(
  { functionName, input }: Step,
  originals: readonly Step[],
): boolean {
  return (
    isWasmInput(input ?? undefined) &&
    originals.every(
      (one) =>
        one.functionName !== functionName ||
        isWasmInput(one.input ?? undefined),
    )
  );
}

/** Returns why the edited step's request cannot be built, or null. */
export function missingSecretProblem(
  step: Step,
  inputs: RenderInputs,
): string | null {
  const missing = credentialsWithoutSecret(step, inputs).find(
    (one) => !one.isOptional,
  );
  return missing === undefined
    ? null
    : `the edited step ${needsSecretText(missing)}`;
}
