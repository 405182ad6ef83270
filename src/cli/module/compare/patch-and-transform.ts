/** What the input of function-patch-and-transform shows about a step that cannot run here. */
import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { objectOrEmpty, textOrEmpty } from "../../files/objects/fields.js";
import { fieldPathsIn, overlaps } from "./field-paths.js";
import type { FieldEdit, PipelineStep } from "./pipelines.js";

const GROUP = "pt.fn.crossplane.io/";
const ENVIRONMENT_KEY = "apiextensions.crossplane.io/environment";
const FROM_ENVIRONMENT = /FromEnvironment/u;
/** In `environment.patches`, a patch to the XR is from the environment too. */
const TO_COMPOSITE = /ToComposite/u;
const SOURCE = /^fromFieldPath$/u;
const TARGET = /^toFieldPath$/u;

export function isPatchAndTransform({ input }: PipelineStep): boolean {
  return textOrEmpty(input?.["apiVersion"]).startsWith(GROUP);
}

export function patchedResource(
  step: PipelineStep,
  name: string,
): JsonObject | undefined {
  return objectsIn(inputOf(step)["resources"]).find(
    (one) => one["name"] === name,
  );
}

/** The resources without a `base`. The step fails unless an earlier one returns them. */
export function requiredNames(step: PipelineStep): string[] {
  return objectsIn(inputOf(step)["resources"])
    .filter(({ base }) => base === undefined)
    .map(({ name }) => textOrEmpty(name));
}

/** Whether a patch may get another value because of a difference in the context. */
export function readsEnvironment(
  step: PipelineStep,
  { change, path: [key, ...path] }: FieldEdit,
): boolean {
  if (key !== ENVIRONMENT_KEY) return false;
  const { environment, patchSets, resources } = inputOf(step);
  const own = patchesIn([environment]);
  const all = [
    ...own,
    ...patchesIn([...objectsIn(resources), ...objectsIn(patchSets)]),
  ];
  const sources = fieldPathsIn(
    [
      ...all.filter(hasType(FROM_ENVIRONMENT)),
      ...own.filter(hasType(TO_COMPOSITE)),
    ],
    SOURCE,
  );
  if (change !== "added" || path.length === 0) return sources.length > 0;
  return sources.some((one) => overlaps(one, path.join(".")));
}

/** Whether a patch, or a `base`, replaces a field of a resource that an earlier step returns. */
export function setsField(
  step: PipelineStep,
  name: string,
  field: string,
): boolean {
  const resource = patchedResource(step, name);
  if (resource === undefined) return false;
  const patches = patchesIn([
    resource,
    ...objectsIn(inputOf(step)["patchSets"]),
  ]);
  return (
    resource["base"] !== undefined ||
    patches.some((one) => overlaps(targetOf(one), field))
  );
}

/** Whether a patch writes a field of the XR's status. */
export function patchesStatus(step: PipelineStep, field = "status"): boolean {
  return fieldPathsIn(inputOf(step), TARGET).some(
    (one) => overlaps(one, "status") && overlaps(one, field),
  );
}

/** Empty for a step of another function. */
function inputOf(step: PipelineStep): JsonObject {
  return isPatchAndTransform(step) ? objectOrEmpty(step.input) : {};
}

function patchesIn(parents: readonly (JsonValue | undefined)[]): JsonObject[] {
  return parents.flatMap((one) => objectsIn(objectOrEmpty(one)["patches"]));
}

function hasType(pattern: RegExp): (patch: JsonObject) => boolean {
  return ({ type }) => pattern.test(textOrEmpty(type));
}

function targetOf({ fromFieldPath, toFieldPath }: JsonObject): string {
  return textOrEmpty(toFieldPath ?? fromFieldPath);
}

function objectsIn(list: JsonValue | undefined): JsonObject[] {
  return Array.isArray(list) ? list.map(objectOrEmpty) : [];
}
