/** What the well-known functions do, for steps that cannot run here. */
import type { Reconcile } from "../../crossplane/reconcile.js";
import { textOrEmpty } from "../../files/objects/fields.js";
import { fieldPathsIn, overlaps } from "./field-paths.js";
import {
  isPatchAndTransform,
  patchedResource,
  patchesStatus,
} from "./patch-and-transform.js";
import type { FieldEdit, PipelineStep } from "./pipelines.js";

/** Each pattern matches a function's name, its package or its input's API group. */
const AUTO_READY = /auto-?ready|automatically-detect-read(?:y|iness)/u;
const ONLY_ANNOTATES = /status-transformer|tag-manager/u;
const ONLY_SETS_CONTEXT = /environment-?configs|extra-resources/u;
const FILTERS = /cel-filter/u;
const SEQUENCER = /sequencer/u;
/** The keys with which their inputs name a field of the XR, such as `valueFromFieldPath`. */
const SOURCE_PATH = /fromFieldPath$/iu;

/** Whether a step may add or drop any resource, depending on its request. */
export function isUnpredictable(step: PipelineStep): boolean {
  return (
    !isPatchAndTransform(step) &&
    !matches(step, SEQUENCER) &&
    !isAutoReady(step) &&
    !matches(step, ONLY_ANNOTATES) &&
    !onlySetsContext(step)
  );
}

/** Whether only its package can show if a step is auto-ready. */
export function mayBeAutoReady(step: PipelineStep): boolean {
  return (
    isUnpredictable(step) &&
    step.packages.length === 0 &&
    [step.functionName, step.name].some((one) => /read(?:y|iness)/u.test(one))
  );
}

/** Such a step composes nothing, but the steps after it behave differently without it. */
export function onlySetsContext(step: PipelineStep): boolean {
  return matches(step, ONLY_SETS_CONTEXT);
}

export function mayCompose(
  step: PipelineStep,
  resourceName: string,
  { isLegacy, xr }: Reconcile,
): boolean {
  if (isPatchAndTransform(step)) {
    // Only a legacy XR has connection details. For any other, the function puts them in a Secret.
    if (!isLegacy && resourceName === `${xr.name}-connection-secret`)
      return true;
    return patchedResource(step, resourceName)?.["base"] !== undefined;
  }
  if (matches(step, SEQUENCER))
    return (
      step.input?.["enableDeletionSequencing"] === true &&
      resourceName.endsWith("-usage")
    );
  return isUnpredictable(step) && !matches(step, FILTERS);
}

/** Whether a step may compose a resource, or change one that an earlier step returns. */
export function mayChange(
  step: PipelineStep,
  resourceName: string,
  reconcile: Reconcile,
): boolean {
  return (
    patchedResource(step, resourceName) !== undefined ||
    mayCompose(step, resourceName, reconcile)
  );
}

/** Whether a step may read a field of the XR, or write that field of its status. */
export function mayUseXrField(
  step: PipelineStep,
  { path }: FieldEdit,
): boolean {
  const field = path.join(".");
  return (
    isUnpredictable(step) ||
    patchesStatus(step, field) ||
    fieldPathsIn(step.input, SOURCE_PATH).some((one) => overlaps(one, field))
  );
}

/** The other functions need an input. A step with an input may be a template, whatever its name is. */
function isAutoReady(step: PipelineStep): boolean {
  return (
    matches(step, AUTO_READY) ||
    (step.input === null && AUTO_READY.test(step.name))
  );
}

function matches(
  { functionName, input, packages }: PipelineStep,
  pattern: RegExp,
): boolean {
  const apiVersion = textOrEmpty(input?.["apiVersion"]);
  return [functionName, apiVersion, ...packages].some((one) =>
    pattern.test(one),
  );
}
