import { isDeepStrictEqual } from "node:util";

import type { JsonObject } from "@bufbuild/protobuf";

import {
  compositeFromJson,
  type CompositeResource,
  textOf,
} from "../../admission/index.js";
import { objectOrEmpty, textOrEmpty, without } from "../files/fields.js";
import {
  byNameAndAge,
  byXrAndModule,
  currentOf,
} from "../files/current-requests.js";
import { isOfModule, type Recording } from "../files/recorded-requests.js";
import type { PipelineStep, FoundInput } from "../files/steps.js";
import { isJsonObject } from "../../util/formats/json.js";

/** Returns the Inputs of the recorded requests, using the newest request per XR and step. */
export function recordedInputs(requests: readonly Recording[]): FoundInput[] {
  return currentOf(requests, byXrAndModule).map((recorded) => {
    const original = inputOf(recorded);
    // The server has copied the `configFrom` value into `config`.
    const input = original["configFrom"]
      ? without(original, "config")
      : original;
    return {
      file: recorded.file,
      document: 0,
      step: null,
      name: "",
      input,
      written: input,
      recorded,
    };
  });
}

/**
 * Pairs an Input with one recorded request for each XR that the Input applies to. A request does
 * not name its step, so matching prefers requests with the same module, and then those with the
 * same config.
 */
export function withRequests(
  target: FoundInput,
  requests: readonly Recording[],
): FoundInput[] {
  const { input, step } = target;
  const matching = requests.filter(
    (one) => step === null || isFor(step, compositeOf(one)),
  );
  const own = matching.filter((one) => ranModuleOf(input ?? {}, one));
  // A standalone Input can be matched to requests only by its module.
  const others = step === null && own.length > 0 ? [] : matching;
  const exact = currentOf(own).filter((one) =>
    isDeepStrictEqual(inputOf(one)["config"], input?.["config"]),
  );
  const first = new Map<string, Recording>();
  for (const one of [...exact, ...own, ...others])
    if (!first.has(one.name)) first.set(one.name, one);
  return [...first.values()]
    .sort(byNameAndAge)
    .map((recorded) => ({ ...target, recorded }));
}

/** The observed composite resource of a recorded request. */
export function compositeOf({ request }: Recording): CompositeResource {
  const { composite } = objectOrEmpty(request["observed"]);
  const { resource } = objectOrEmpty(composite);
  return compositeFromJson(isJsonObject(resource) ? resource : undefined);
}

/** Returns the names of the credentials in an Input's request, or null if unknown. */
export function credentialsOf({
  recorded,
  step,
}: FoundInput): ReadonlySet<string> | null {
  if (step !== null) return step.credentials;
  return recorded
    ? new Set(Object.keys(objectOrEmpty(recorded.request["credentials"])))
    : null;
}

function inputOf({ request }: Recording): JsonObject {
  return objectOrEmpty(request["input"]);
}

function isFor(
  { compositeType, composition, kind }: PipelineStep,
  xr: CompositeResource,
): boolean {
  if (compositeType === null) return !xr.exists;
  const groupOf = (apiVersion: string) => apiVersion.split("/")[0];
  if (
    xr.kind !== compositeType.kind ||
    groupOf(textOf(xr.field(["apiVersion"]))) !==
      groupOf(compositeType.apiVersion)
  )
    return false;
  const reference =
    kind === "Composition" ? "compositionRef" : "compositionRevisionRef";
  return [["spec", "crossplane"], ["spec"]].every((path) =>
    ["", composition].includes(textOf(xr.field([...path, reference, "name"]))),
  );
}

function ranModuleOf(input: JsonObject, recorded: Recording): boolean {
  const { from, http, oci, path } = objectOrEmpty(input["module"]);
  if (from) return from === objectOrEmpty(inputOf(recorded)["module"])["from"];
  const location = textOrEmpty(
    path ?? objectOrEmpty(oci)["ref"] ?? objectOrEmpty(http)["url"],
  );
  return isOfModule(recorded, location.replace(/\?.*/su, ""));
}
