/** Step credentials that the files supply, and those that a module does not get. */
import { type JsonObject, toJson } from "@bufbuild/protobuf";

import { quoted } from "../../../../common/errors.js";
import {
  type Credentials,
  CredentialsSchema,
} from "../../../../gen/run_function_pb.js";
import { appendFieldPath } from "../../../../util/formats/field-path.js";
import type { FoundModule } from "../../../common/find-module.js";
import { objectOrEmpty } from "../../../files/objects/fields.js";
import type { Step, StepCredential } from "../../../pipeline/composition.js";
import type { RenderInputs } from "../../../pipeline/inputs.js";
import {
  receivesCredential,
  requiredCredentials,
} from "../../shared/grant-rules.js";
import { pullCredentialOf } from "../../shared/pull-secret.js";
import type { Needs } from "../needs.js";
import type { Sample } from "../samples.js";
import { SIDES } from "../sides.js";
import { isModule, type Version, type Versions } from "../versions.js";

export type NamedCredentials = ReadonlyMap<string, Credentials>;

/** Adds credentials to a protojson request, and replaces those with the same names. */
export function withCredentials(
  request: JsonObject,
  given: NamedCredentials,
): JsonObject {
  if (given.size === 0) return request;
  const added = Object.fromEntries(
    [...given].map(([name, one]) => [name, toJson(CredentialsSchema, one)]),
  );
  return {
    ...request,
    credentials: { ...objectOrEmpty(request["credentials"]), ...added },
  };
}

/** Restores the redacted credentials of a recording. It gets none that its step did not have. */
export function restoreCredentials(
  { leftOut, request }: Pick<Sample, "leftOut" | "request">,
  given: NamedCredentials,
): Pick<Sample, "leftOut" | "request"> {
  const own = [...given].filter(([name]) =>
    credentialNames(request).includes(name),
  );
  const paths = own.map(([name]) => appendFieldPath("credentials", name));
  return {
    request: withCredentials(request, new Map(own)),
    leftOut: leftOut.filter((path) => !paths.includes(path)),
  };
}

/** Names the credentials that only one version gets, because they may explain a difference. */
export function withheldNotes(
  versions: Versions,
  { request }: Sample,
): string[] {
  const pullCredential = pullCredentialOf(objectOrEmpty(request["input"]));
  return credentialNames(request).flatMap((name) => {
    const [side, other] = SIDES.filter((one) => !receives(versions[one], name));
    if (side === undefined || other !== undefined || name === pullCredential)
      return [];
    return `the step's credential ${quoted(name)} is withheld from the ${side} module until requires.credentials in its wasmfn.yaml lists it`;
  });
}

/** The step's credentials that a module does not get, and the required ones that the step lacks. */
export function credentialNeeds(
  module: FoundModule,
  request: JsonObject,
): Required<Pick<Needs, "undeclared" | "withheld">> {
  const names = credentialNames(request);
  const pullCredential = pullCredentialOf(objectOrEmpty(request["input"]));
  const required =
    module.manifest === null ? [] : requiredCredentials(module.manifest);
  return {
    withheld: names.filter(
      (name) => name !== pullCredential && !receives(module, name),
    ),
    undeclared: required.filter((name) => !names.includes(name)),
  };
}

function receives(version: Version, name: string): boolean {
  return !isModule(version) || receivesCredential(version.manifest, name);
}

function credentialNames(request: JsonObject): string[] {
  return Object.keys(objectOrEmpty(request["credentials"]));
}

/** The credentials that a step passes to its function, and whose Secrets no file has. */
export function credentialsWithoutSecret(
  { credentials, input }: Step,
  { credentialData }: RenderInputs,
): StepCredential[] {
  const pullCredential = pullCredentialOf(input ?? {});
  return credentials.filter(
    (one) => !credentialData.has(one) && one.name !== pullCredential,
  );
}

export function needsSecretText({
  secretName,
  secretNamespace,
}: StepCredential): string {
  return `needs the Secret ${quoted(`${secretNamespace}/${secretName}`)}: pass it with --function-credentials`;
}
