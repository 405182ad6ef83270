/** What the input of function-patch-and-transform shows about a step that cannot run here. */
import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { objectOrEmpty, textOrEmpty } from "../../files/objects/fields.js";
import type { FieldEdit, PipelineStep } from "./pipelines.js";

const GROUP = "pt.fn.crossplane.io/";
const ENVIRONMENT_KEY = "apiextensions.crossplane.io/environment";
const FROM_ENVIRONMENT = /FromEnvironment/u;
/** In `environment.patches`, a patch to the XR is from the environment too. */
const TO_COMPOSITE = /ToComposite/u;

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
  const { environment, resources } = patchesOf(step);
  const hasType = (pattern: RegExp) => (patch: JsonObject) =>
    pattern.test(textOrEmpty(patch["type"]));
  const sources = [
    ...[...environment, ...resources].filter(hasType(FROM_ENVIRONMENT)),
    ...environment.filter(hasType(TO_COMPOSITE)),
  ].flatMap(sourcesOf);
  return sources.some((one) => change !== "added" || overlaps(one, path));
}

/** Whether a patch may read a field of the XR, or write that field of its status. */
export function patchesField(step: PipelineStep, { path }: FieldEdit): boolean {
  const { environment, resources } = patchesOf(step);
  return [...environment, ...resources].some((patch) => {
    const targets =
      path[0] === "status" ? [textOrEmpty(patch["toFieldPath"])] : [];
    return [...sourcesOf(patch), ...targets].some((one) => overlaps(one, path));
  });
}

/** Empty for a step of another function. */
function inputOf(step: PipelineStep): JsonObject {
  return isPatchAndTransform(step) ? objectOrEmpty(step.input) : {};
}

function patchesOf(
  step: PipelineStep,
): Record<"environment" | "resources", JsonObject[]> {
  const { environment, patchSets, resources } = inputOf(step);
  return {
    environment: objectsIn(objectOrEmpty(environment)["patches"]),
    resources: [...objectsIn(resources), ...objectsIn(patchSets)].flatMap(
      ({ patches }) => objectsIn(patches),
    ),
  };
}

/** The field paths that a patch reads. */
function sourcesOf(patch: JsonObject): string[] {
  const { variables } = objectOrEmpty(patch["combine"]);
  return [patch, ...objectsIn(variables)]
    .map(({ fromFieldPath }) => textOrEmpty(fromFieldPath))
    .filter(Boolean);
}

/** Whether one field is the other, or contains it. */
function overlaps(fieldPath: string, path: FieldEdit["path"]): boolean {
  const segmentsOf = (text: string) => text.split(/[.[\]'"]/u).filter(Boolean);
  const own = segmentsOf(fieldPath);
  const other = segmentsOf(path.join("."));
  return (
    own.length > 0 &&
    own.slice(0, other.length).every((one, at) => one === other[at])
  );
}

function objectsIn(list: JsonValue | undefined): JsonObject[] {
  return Array.isArray(list) ? list.map(objectOrEmpty) : [];
}
