import { describe, type Fields, invalid, invalidAt } from "./fields.js";
import {
  readResponseLimits,
  RESPONSE_FIELDS,
  type ResponseLimits,
} from "./limits.js";
import type { JsonValue } from "../util/formats/json.js";

export type ProfileName = "restricted";

/** The settings of a step with the restricted profile. See docs/restricted-profile.md. */
export interface RestrictedProfile {
  /** The required prefix of the composition resource name of each resource that the module adds. */
  readonly namePrefix: string;
  readonly limits: ResponseLimits;
}

export const DEFAULT_NAME_PREFIX = "hook-";
const NAME_PREFIX = /^[A-Za-z0-9][\w./-]{0,62}$/u;

/**
 * Reads an Input's `profile` and the fields that depend on it; null = the step has no profile.
 * @param enforced the profile that the operator applies to this step
 * @throws AdmissionError input-invalid
 */
export function readProfile(
  input: Fields,
  limits: Fields,
  enforced: ProfileName | null,
): RestrictedProfile | null {
  const written = input.get("profile");
  if (written === null)
    throw invalid(
      'profile is null: set it to "restricted" or omit the field',
      "profile",
    );
  const name = written ?? enforced;
  if (name === "restricted") {
    return {
      namePrefix: readNamePrefix(input.get("namePrefix")),
      limits: readResponseLimits(limits),
    };
  }
  if (name !== null)
    throw invalidAt("profile", `expected "restricted", got ${describe(name)}`);
  // Refuse profile-only fields when no profile is set: ignoring them would silently drop a
  // restriction.
  const [stray] = [
    ...(input.has("namePrefix") ? ["namePrefix"] : []),
    ...RESPONSE_FIELDS.filter((field) => limits.has(field)).map(
      (field) => `limits.${field}`,
    ),
  ];
  if (stray === undefined) return null;
  throw invalid(
    `${stray} is set but profile is not: add profile: restricted`,
    stray,
  );
}

function readNamePrefix(value: JsonValue = DEFAULT_NAME_PREFIX): string {
  if (typeof value === "string" && NAME_PREFIX.test(value)) return value;
  throw invalidAt(
    "namePrefix",
    `expected 1 to 63 letters, digits or the characters "_./-", starting with a letter or digit, got ${describe(value)}`,
  );
}
