/**
 * Placeholders for the values that a recording redacts. A module depends on such a value if its
 * response changes when the placeholder does.
 */
import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { ANY_CREDENTIAL } from "../../../../admission/index.js";
import {
  REDACTED_MARKER,
  REDACTED_MARKER_BASE64,
} from "../../../../function/recording/index.js";
import { appendFieldPath } from "../../../../util/formats/field-path.js";
import { objectOrEmpty } from "../../../files/objects/fields.js";
import { pathsText } from "../../../files/requests/recorded-requests.js";
import type { Sample } from "../samples.js";
import { SIDES } from "../sides.js";
import {
  isModule,
  isServer,
  manifestOf,
  type Version,
  type Versions,
} from "../versions.js";

/** Differs from the recording's placeholder in length and character classes. */
const ALTERNATE_PLACEHOLDER = "0therValueThatWasLeft0utOfTheRecording7";

/** The maximum number of redacted values that are probed individually. */
const MAX_PROBES = 16;

/** Returns a function that copies a protojson request, with `text` for the placeholders at `paths`. */
export function replacePlaceholders(
  paths: readonly string[],
  text = ALTERNATE_PLACEHOLDER,
): (request: JsonObject) => JsonObject {
  const wanted = new Set(paths);
  const base64 = Buffer.from(text).toString("base64");
  const copy = (
    value: JsonValue,
    path: string,
    isBelow: boolean,
  ): JsonValue => {
    const isWanted = isBelow || wanted.has(path);
    if (typeof value === "string" && isWanted)
      return value
        .replaceAll(REDACTED_MARKER, text)
        .replaceAll(REDACTED_MARKER_BASE64, base64);
    if (typeof value !== "object" || value === null) return value;
    if (Array.isArray(value))
      return value.map((item, at) =>
        copy(item, appendFieldPath(path, at), isWanted),
      );
    return Object.fromEntries(
      Object.entries(value).map(([name, member]) => [
        name,
        copy(member, appendFieldPath(path, name), isWanted),
      ]),
    );
  };
  return (request) => objectOrEmpty(copy(request, "", false));
}

/** Of paths that together matter for a response, returns those that matter alone, or else all. */
export async function narrowDown(
  paths: readonly string[],
  matters: (paths: readonly string[]) => Promise<boolean>,
): Promise<readonly string[]> {
  const needed: string[] = [];
  if (paths.length > 1)
    for (const path of paths.slice(0, MAX_PROBES))
      if (await matters([path])) needed.push(path);
  return needed.length > 0 ? needed : paths;
}

/** Whether a value is a string that contains the redaction placeholder. */
export function isPlaceholder(value: JsonValue | undefined): boolean {
  return (
    typeof value === "string" &&
    (value.includes(REDACTED_MARKER) || value.includes(REDACTED_MARKER_BASE64))
  );
}

/**
 * The paths of credentials that a module's manifest requires and whose values are redacted or
 * missing. A server may read any credential, but a recording's placeholders reveal whether it does.
 */
export function missingCredentials(
  versions: Versions,
  sample: Sample,
): string[] {
  return SIDES.flatMap((side) => missingCredentialsOf(versions[side], sample));
}

function missingCredentialsOf(
  version: Version,
  { leftOut, outcome }: Sample,
): string[] {
  if (isServer(version))
    return outcome === null ? credentialPaths(leftOut) : [];
  const { credentials = [], env = [] } = manifestOf(version)?.requires ?? {};
  if (credentials.includes(ANY_CREDENTIAL)) return credentialPaths(leftOut);
  return [...credentials, ...env.map(({ credential }) => credential)]
    .map((name) => appendFieldPath("credentials", name))
    .filter((path) => leftOut.includes(path));
}

function credentialPaths(leftOut: readonly string[]): string[] {
  return leftOut.filter((path) => path.startsWith("credentials"));
}

/**
 * Notes that a module file without a manifest does not get the step's credentials, although it may
 * get them in the cluster.
 */
export function withheldCredentials(
  versions: Versions,
  samples: readonly Sample[],
): string[] {
  const paths = samples.flatMap(({ leftOut }) => credentialPaths(leftOut));
  if (paths.length === 0) return [];
  const lacksManifest = (one: Version) =>
    isModule(one) && one.ref === null && one.manifest === null;
  return SIDES.filter((side) => lacksManifest(versions[side])).map(
    (side) =>
      `the ${side} module has no manifest, so it does not get ${pathsText(paths)}: if it has one in the cluster, give --${side}-manifest`,
  );
}
