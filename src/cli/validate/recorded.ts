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
import type { PipelineStep, Subject } from "../files/steps.js";
import { isJsonObject } from "../../util/json.js";

/** The recorded requests with the Inputs that they had: the newest of each composite resource for each step. */
export function recordedSubjects(requests: readonly Recording[]): Subject[] {
  return currentOf(requests, byXrAndModule).map((recorded) => {
    const had = inputOf(recorded);
    // The server has put there what `configFrom` names.
    const input = had["configFrom"] ? without(had, "config") : had;
    return {
      ...{ file: recorded.file, document: 0, step: null, name: "" },
      input,
      written: input,
      recorded,
    };
  });
}

/**
 * An Input of a file, once for each composite resource that it is for. A request does not say which step it
 * came from: the one with the same module, and then the same config, is preferred.
 */
export function withRequests(
  subject: Subject,
  requests: readonly Recording[],
): Subject[] {
  const { input, step } = subject;
  const fitting = requests.filter(
    (one) => step === null || isFor(step, compositeOf(one)),
  );
  const own = fitting.filter((one) => ranModuleOf(input ?? {}, one));
  // An Input by itself has nothing but its module to say whom it is for.
  const others = step === null && own.length > 0 ? [] : fitting;
  const exact = currentOf(own).filter((one) =>
    isDeepStrictEqual(inputOf(one)["config"], input?.["config"]),
  );
  const first = new Map<string, Recording>();
  for (const one of [...exact, ...own, ...others])
    if (!first.has(one.name)) first.set(one.name, one);
  return [...first.values()]
    .sort(byNameAndAge)
    .map((recorded) => ({ ...subject, recorded }));
}

/** The observed composite resource of a recorded request. */
export function compositeOf({ request }: Recording): CompositeResource {
  const { composite } = objectOrEmpty(request["observed"]);
  const { resource } = objectOrEmpty(composite);
  return compositeFromJson(isJsonObject(resource) ? resource : undefined);
}

/** The names of the credentials that an Input's request carries; null = nobody knows. */
export function credentialsOf({
  recorded,
  step,
}: Subject): ReadonlySet<string> | null {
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
  const place = textOrEmpty(
    path ?? objectOrEmpty(oci)["ref"] ?? objectOrEmpty(http)["url"],
  );
  return isOfModule(recorded, place.replace(/\?.*/su, ""));
}
