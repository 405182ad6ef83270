/** Decides whether the steps after the compared one account for resources that it does not return. */
import type { JsonObject } from "@bufbuild/protobuf";

import {
  objectOrEmpty,
  textOrEmpty,
} from "../../../../files/objects/fields.js";
import type { Step } from "../../../../pipeline/composition.js";
import {
  findFunctions,
  type FunctionsFile,
} from "../../../../pipeline/functions.js";
import type { RenderInputs } from "../../../../pipeline/inputs.js";
import type { LaterSteps } from "../../samples.js";
import { canRun, type Routing, runAround } from "./other-steps.js";

/** Well-known functions that add no resource, as a name, a package or an input's API group. */
const NEVER_COMPOSES =
  /auto-?ready|ready$|readiness|automatically-detect-ready|cel-filter|environment-?configs|extra-resources|status-transformer|tag-manager/u;
const PATCH_AND_TRANSFORM = "pt.fn.crossplane.io/";
const SEQUENCER = "sequencer";
const NOT_COMPOSED =
  "no later step does, so Crossplane would delete it: check that both versions get the pod's input, variables and files";

/** Takes the compared step, followed by the later ones. */
export function laterStepsOf(
  inputs: RenderInputs,
  [step, ...later]: readonly [Step, ...Step[]],
  functions: FunctionsFile | null,
  routing: Routing,
): LaterSteps {
  const runnable = later.filter((one) => canRun(one, routing));
  const others = later.filter((one) => !runnable.includes(one));
  const check: LaterSteps["check"] = async (names, response) => {
    const { desired, failure, redact } = await runAround(
      { ...inputs, steps: [step, ...runnable] },
      step,
      response,
      routing,
    );
    const missing = names.filter(
      (name) => !Object.hasOwn(desired.resources, name),
    );
    const unknown = missing.filter((name) =>
      others.some((one) => mayCompose(one, name, inputs, functions)),
    );
    return {
      unknown,
      absent: missing.filter((name) => !unknown.includes(name)),
      reason:
        failure === null
          ? NOT_COMPOSED
          : `the later steps fail here: ${redact(failure.message)}`,
    };
  };
  const mayChange = (name: string): boolean =>
    later.some(
      (one) =>
        patchedResource(one, name) !== undefined ||
        mayCompose(one, name, inputs, functions),
    );
  return { check, mayChange };
}

/** The entry for a resource in the input of function-patch-and-transform. */
function patchedResource(
  { input }: Step,
  name: string,
): JsonObject | undefined {
  const { apiVersion, resources } = input ?? {};
  return textOrEmpty(apiVersion).startsWith(PATCH_AND_TRANSFORM) &&
    Array.isArray(resources)
    ? resources.map(objectOrEmpty).find((one) => one["name"] === name)
    : undefined;
}

function mayCompose(
  step: Step,
  resourceName: string,
  { isLegacy, xr }: RenderInputs,
  functions: FunctionsFile | null,
): boolean {
  const { apiVersion, enableDeletionSequencing } = step.input ?? {};
  if (textOrEmpty(apiVersion).startsWith(PATCH_AND_TRANSFORM)) {
    // Only a legacy XR has connection details. For any other, the function puts them in a Secret.
    if (!isLegacy && resourceName === `${xr.name}-connection-secret`)
      return true;
    return patchedResource(step, resourceName)?.["base"] !== undefined;
  }
  const packages = findFunctions(
    functions?.manifests ?? [],
    step.functionName,
  ).map(({ object }) => objectOrEmpty(object["spec"])["package"]);
  // A step with an input may be a template, whatever its name is.
  const names = [step.functionName, apiVersion ?? step.name, ...packages].map(
    textOrEmpty,
  );
  if (names.some((one) => one.includes(SEQUENCER)))
    return enableDeletionSequencing === true && resourceName.endsWith("-usage");
  return !names.some((one) => NEVER_COMPOSES.test(one));
}
