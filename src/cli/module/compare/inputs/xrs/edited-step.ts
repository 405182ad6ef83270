/** `--new-composition`: the new version runs with the edited step, and the old one with the original. */
import { isDeepStrictEqual } from "node:util";

import { type JsonObject, toJson } from "@bufbuild/protobuf";

import { listed, quoted } from "../../../../../common/errors.js";
import { RunFunctionRequestSchema } from "../../../../../gen/run_function_pb.js";
import { objectOrEmpty } from "../../../../files/objects/fields.js";
import { isWasmInput } from "../../../../files/objects/steps.js";
import type { Step } from "../../../../pipeline/composition.js";
import type { RenderInputs } from "../../../../pipeline/inputs.js";
import { firstRequest } from "../../../../pipeline/pipeline.js";
import { findCredentials } from "../../../../pipeline/secrets.js";
import { pullCredentialOf } from "../../../shared/pull-secret.js";
import { type Both, mapSides } from "../../sides.js";

/**
 * Returns why the compared steps do not show the whole effect of the edit, or null if they do.
 * @param compared the names of the compared steps
 * @param needsModule whether the new version is a module, which only function-wasm runs
 */
export function editProblem(
  pipelines: Both<readonly Step[]>,
  compared: readonly string[],
  needsModule: boolean,
): string | null {
  const names = mapSides(pipelines, (steps) =>
    steps.map(({ name }) => quoted(name)),
  );
  if (!isDeepStrictEqual(names.old, names.new))
    return `expected the steps ${listed(names.old)} in this order, got ${listed(names.new)}`;
  for (const [at, original] of pipelines.old.entries()) {
    const edited = pipelines.new[at] ?? original;
    const subject = `the step ${quoted(original.name)}`;
    if (!compared.includes(original.name)) {
      if (!isDeepStrictEqual(original, edited))
        return `${subject} is edited too, and is not compared: change one function at a time`;
    } else if (needsModule && !isSwitched(edited, pipelines.old)) {
      return `${subject} is not switched: expected function-wasm in its functionRef, and a wasm.fn.crossplane.io Input`;
    }
  }
  return null;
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

/**
 * Returns the edited step's request in protojson, or why it cannot be built. It keeps the desired
 * state and context of the original request, because the earlier steps may generate values.
 */
export function editedRequest(
  original: JsonObject,
  step: Step,
  inputs: RenderInputs,
  secrets: RenderInputs["secrets"],
): JsonObject | string {
  const credentialData = findCredentials([step], secrets);
  const missing = step.credentials.find(
    (one) =>
      !credentialData.has(one) &&
      !one.isOptional &&
      one.name !== pullCredentialOf(step.input ?? {}),
  );
  if (missing !== undefined)
    return `the edited step needs the Secret ${quoted(`${missing.secretNamespace}/${missing.secretName}`)}: pass it with --function-credentials`;
  const request = toJson(
    RunFunctionRequestSchema,
    firstRequest({ ...inputs, credentialData }, step),
  );
  const { context = null, desired = null, meta = null } = original;
  return { ...objectOrEmpty(request), context, desired, meta };
}
