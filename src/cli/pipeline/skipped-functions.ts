/** `--skip-function` previews a pipeline without the steps of some functions. */
import { listed, quoted } from "../../common/errors.js";
import { FileError } from "../files/error.js";
import type { Step } from "./composition.js";
import { matchesFunction, requireSteps } from "./functions.js";
import type { PipelineOptions } from "./pipeline-options.js";

export interface SelectedSteps {
  /** The steps to run. */
  readonly steps: readonly Step[];
  /** Says that the output is partial, and why. Null if no step is skipped. */
  readonly partialNotice: string | null;
}

/** @throws FileError file-invalid */
export function selectSteps(
  all: readonly Step[],
  { functionModule = [], skipFunction = [] }: PipelineOptions,
): SelectedSteps {
  if (skipFunction.length === 0) return { steps: all, partialNotice: null };
  const refuse = (problem: string): FileError =>
    new FileError("file-invalid", `--skip-function: ${problem}`);
  for (const name of skipFunction) {
    requireSteps("--skip-function", name, all);
    if (functionModule.some(([other]) => other === name))
      throw refuse(`${quoted(name)} is in --function-module too, expected one`);
  }
  const skipped = all.filter((step) => isSkipped(step, skipFunction));
  const steps = all.filter((step) => !skipped.includes(step));
  if (steps.length === 0)
    throw refuse("every step is skipped, expected at least one to run");
  const names = new Set(
    skipped.map(
      ({ functionName, name }) => `${quoted(name)} (${quoted(functionName)})`,
    ),
  );
  return {
    steps,
    partialNotice: `the output is partial: it lacks the resources, readiness and status from the skipped ${names.size === 1 ? "step" : "steps"} ${listed(names)}, and a deletion may be missed, because a skipped step can remove resources`,
  };
}

export function isSkipped(
  step: Step,
  skipFunction: readonly string[] = [],
): boolean {
  return skipFunction.some((name) => matchesFunction(name, step.functionName));
}
