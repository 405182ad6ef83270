/** `--skip-function` previews a pipeline without the steps of some functions. */
import { listed, quoted } from "../../common/errors.js";
import type { Pair } from "../common/options.js";
import { FileError } from "../files/error.js";
import type { Step } from "../pipeline/composition.js";
import { matchesFunction, requireSteps } from "../pipeline/functions.js";

export interface SkipOptions {
  readonly skipFunction?: readonly string[];
  readonly functionModule?: readonly Pair[];
}

export interface SelectedSteps {
  /** The steps to run. */
  readonly steps: readonly Step[];
  /** Says that the output is partial, and why. Null if no step is skipped. */
  readonly partialNotice: string | null;
}

/** @throws FileError file-invalid */
export function selectSteps(
  all: readonly Step[],
  { functionModule = [], skipFunction = [] }: SkipOptions,
): SelectedSteps {
  if (skipFunction.length === 0) return { steps: all, partialNotice: null };
  const refuse = (problem: string): FileError =>
    new FileError("file-invalid", `--skip-function: ${problem}`);
  for (const name of skipFunction) {
    requireSteps("--skip-function", name, all);
    if (functionModule.some(([other]) => other === name))
      throw refuse(`${quoted(name)} is in --function-module too, expected one`);
  }
  const skipped = all.filter((step) =>
    skipFunction.some((name) => matchesFunction(name, step.functionName)),
  );
  const steps = all.filter((step) => !skipped.includes(step));
  if (steps.length === 0)
    throw refuse("every step is skipped, expected at least one to run");
  const names = skipped.map(
    ({ functionName, name }) => `${quoted(name)} (${quoted(functionName)})`,
  );
  return {
    steps,
    partialNotice: `the output is partial: it lacks the resources, readiness and status from the skipped ${skipped.length === 1 ? "step" : "steps"} ${listed(names)}, and a deletion may be missed, because a skipped step can remove resources`,
  };
}
