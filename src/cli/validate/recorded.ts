import { isDeepStrictEqual } from "node:util";

import type { JsonObject } from "@bufbuild/protobuf";

import {
  compositeFromJson,
  type CompositeResource,
} from "../../admission/index.js";
import { mismatchOf } from "../crossplane/selection.js";
import {
  objectOrEmpty,
  textOrEmpty,
  without,
} from "../files/objects/fields.js";
import {
  byNameAndAge,
  byXrAndModule,
  currentOf,
} from "../files/requests/current-requests.js";
import {
  isOfModule,
  type Recording,
} from "../files/requests/recorded-requests.js";
import type { PipelineStep, FoundInput } from "../files/objects/steps.js";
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
    (one) => step === null || isFor(step, xrOf(one)),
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
export function compositeOf(recorded: Recording): CompositeResource {
  return compositeFromJson(xrOf(recorded));
}

function xrOf({ request }: Recording): JsonObject | undefined {
  const { composite } = objectOrEmpty(request["observed"]);
  const { resource } = objectOrEmpty(composite);
  return isJsonObject(resource) ? resource : undefined;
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
  xr: JsonObject | undefined,
): boolean {
  if (compositeType === null || xr === undefined)
    return compositeType === null && xr === undefined;
  const candidate = {
    isRevision: kind !== "Composition",
    name: composition,
    type: compositeType,
    labels: null,
  };
  return mismatchOf(candidate, xr) === null;
}

function ranModuleOf(input: JsonObject, recorded: Recording): boolean {
  const { from, http, oci, path } = objectOrEmpty(input["module"]);
  if (from) return from === objectOrEmpty(inputOf(recorded)["module"])["from"];
  const location = textOrEmpty(
    path ?? objectOrEmpty(oci)["ref"] ?? objectOrEmpty(http)["url"],
  );
  return isOfModule(recorded, location.replace(/\?.*/su, ""));
}
