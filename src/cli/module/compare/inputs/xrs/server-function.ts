/** Decides which steps of the Compositions call the function that a compared server runs. */
import { listed, quoted } from "../../../../../common/errors.js";
import { FileError } from "../../../../files/error.js";
import { isWasmInput } from "../../../../files/objects/steps.js";
import type { Step } from "../../../../pipeline/composition.js";
import type { FunctionModules } from "../../../../pipeline/function-modules.js";
import {
  matchesFunction,
  requireSteps,
} from "../../../../pipeline/functions.js";
import { unknownFunctionText } from "../../../shared/switched-input.js";
import type { SampleChoice } from "../../samples.js";
import { type Versions, modulesOf } from "../../versions.js";

/**
 * Returns the name of the function in the steps that are not yet switched to function-wasm, or null
 * if the compared steps are switched.
 * @param steps the steps of all Compositions, so that the choice is the same for every XR
 * @throws FileError file-invalid unless exactly one function can be meant
 */
export function findServerFunction(
  steps: readonly Step[],
  { function: given, module, step: name }: SampleChoice,
  modules: FunctionModules,
  versions: Versions,
): string | null {
  if (module !== undefined) return null;
  if (given !== undefined) refuseIfSwitched(given, steps);
  const digests = modulesOf(versions).map(({ found }) => found.module.digest);
  const runsOtherModule = ({ functionName }: Step) =>
    [...modules].some(
      ([key, { found }]) =>
        matchesFunction(key, functionName) &&
        !digests.includes(found.module.digest),
    );
  const ofFunction =
    given === undefined
      ? steps.filter((one) => one.name === name || !runsOtherModule(one))
      : requireSteps("--function", given, steps);
  const candidates = ofFunction.filter(
    (one) => one.name === (name ?? one.name),
  );
  const [first] = candidates;
  if (first === undefined && name !== undefined)
    throw new FileError(
      "file-invalid",
      `--step: expected ${listed(ofFunction.map((one) => quoted(one.name)))}, got ${quoted(name)}`,
    );
  if (candidates.every(({ input }) => isWasmInput(input ?? undefined)))
    return null;
  const names = new Set(candidates.map(({ functionName }) => functionName));
  if (given !== undefined || names.size === 1)
    return given ?? first?.functionName ?? null;
  throw new FileError(
    "file-invalid",
    `--composition: cannot tell which function the server runs: choose ${listed(
      [...names].map((one) => quoted(one)),
      20,
    )} with --function, or one step with --step`,
  );
}

/** Explains why a comparison that is repeated after the switch finds no step. */
function refuseIfSwitched(name: string, steps: readonly Step[]): void {
  if (steps.some((step) => matchesFunction(name, step.functionName))) return;
  const switched = steps.filter(({ input }) => isWasmInput(input ?? undefined));
  if (switched.length === 0) return;
  const stepNames = listed(switched.map((step) => quoted(step.name)));
  throw new FileError(
    "file-invalid",
    `--function: ${unknownFunctionText(name, steps)}. If its step is switched already (${stepNames}), restore the Composition from Git or its .before- file, and repeat the command`,
  );
}
