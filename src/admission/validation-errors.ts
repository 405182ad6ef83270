import { FIELD_OF_TYPE } from "../common/describe-source.js";
import { AdmissionError } from "./error.js";
import { namesIn } from "./fields.js";
import type { AdmittedInput } from "./input.js";
import {
  isJsonObject,
  type JsonObject,
  type JsonValue,
} from "../util/formats/json.js";

export interface ValidationResult {
  /**
   * The errors in validation order; the server reports only the first. Empty = the Input is valid.
   */
  readonly errors: readonly AdmissionError[];
  /** The Input with placeholders for its invalid fields; null = it could not be repaired. */
  readonly repaired: AdmittedInput | null;
}

/**
 * Each pass finds one error. The limit bounds the work for a hostile Input with thousands of
 * errors.
 */
const MAX_PASSES = 50;

/**
 * Collects all validation errors of an Input by repeatedly running the validator, which stops at
 * the first error. After each error it removes the invalid field, or substitutes a placeholder for
 * a required field, and validates again until the Input passes.
 * @param admit throws an AdmissionError that names the invalid field
 */
export function findValidationErrors(
  input: JsonObject,
  admit: (input: JsonObject) => AdmittedInput,
): ValidationResult {
  const found = new Map<string, AdmissionError>();
  /** Maps the corrected path of each misspelled field to its original name. */
  const originalNames = new Map<string, string>();
  const draft: MutableObject = structuredClone(input);
  for (let i = 0; i < MAX_PASSES; i += 1) {
    try {
      const repaired = admit(draft);
      return { errors: [...found.values()], repaired };
    } catch (thrown) {
      if (!(thrown instanceof AdmissionError)) throw thrown;
      const field = thrown.field ?? [];
      const path = pathOf(field);
      // A second error for the same path concerns the placeholder, so it is not reported.
      if (!found.has(path))
        found.set(path, withOriginalNames(thrown, field, originalNames));
      if (isForAnotherFunction(input)) break;
      const { suggestion } = thrown;
      if (suggestion !== null && rename(draft, field, suggestion))
        originalNames.set(
          pathOf([...field.slice(0, -1), suggestion]),
          field.at(-1) ?? "",
        );
      else if (!replace(draft, field)) break;
    }
  }
  return { errors: [...found.values()], repaired: null };
}

type MutableObject = Record<string, JsonValue>;

const INPUT_GROUP = "wasm.fn.crossplane.io/";

/** Whether the Input belongs to another function, in which case every field would be reported. */
function isForAnotherFunction({ apiVersion, kind }: JsonObject): boolean {
  const isOurs =
    typeof apiVersion === "string" && apiVersion.startsWith(INPUT_GROUP);
  return typeof kind === "string" && kind !== "Input" && !isOurs;
}

/** Encodes a path as JSON, because field names may contain any character. */
function pathOf(field: readonly string[]): string {
  return JSON.stringify(field);
}

/** Returns the error with its field path spelled as in the original file. */
function withOriginalNames(
  error: AdmissionError,
  field: readonly string[],
  originalNames: ReadonlyMap<string, string>,
): AdmissionError {
  if (originalNames.size === 0) return error;
  const names = field.map(
    (name, i) => originalNames.get(pathOf(field.slice(0, i + 1))) ?? name,
  );
  const { code, message } = error;
  return new AdmissionError(code, message, { cause: error, field: names });
}

/** Renames a misspelled field to the suggested name, unless that field is already set. */
function rename(
  input: MutableObject,
  field: readonly string[],
  suggestion: string,
): boolean {
  const { object, name } = find(input, field);
  const value = object[name];
  if (value === undefined || !isUnset(object, suggestion)) return false;
  Reflect.deleteProperty(object, name);
  object[suggestion] = value;
  return true;
}

/**
 * Replaces an invalid field, or its parent if the field cannot be replaced. Returns false on
 * reaching the root.
 */
function replace(input: MutableObject, field: readonly string[]): boolean {
  if (field.length === 0) return false;
  const { object, name } = find(input, field);
  const refused = object[name];
  Reflect.deleteProperty(object, name);
  const placeholder = PLACEHOLDERS.get(pathOf(field))?.(object, refused);
  if (placeholder === refused) return replace(input, field.slice(0, -1));
  if (placeholder !== undefined) object[name] = placeholder;
  return true;
}

/** Returns a field's name and its parent object. The field need not exist. */
function find(
  input: MutableObject,
  field: readonly string[],
): { readonly object: MutableObject; readonly name: string } {
  let object = input;
  for (const name of field.slice(0, -1)) {
    const inner = object[name];
    object = isJsonObject(inner) ? inner : {};
  }
  return { object, name: field.at(-1) ?? "" };
}

function isUnset(object: JsonObject, name: string): boolean {
  return (object[name] ?? null) === null;
}

const DIGEST = `sha256:${"0".repeat(64)}`;
const REF = `example.org/module@${DIGEST}`;
const URL = "https://example.org/module.wasm";

/**
 * Returns a valid replacement for an invalid field, given its siblings; undefined = remove the
 * field.
 */
type Placeholder = (
  siblings: JsonObject,
  refused: JsonValue | undefined,
) => JsonValue | undefined;

/**
 * Invalid fields without an entry here are removed. If a placeholder equals the invalid value, the
 * parent object is replaced instead. The placeholder URLs are never fetched.
 */
const PLACEHOLDERS: ReadonlyMap<string, Placeholder> = placeholderMap([
  ["apiVersion", () => `${INPUT_GROUP}v1`],
  ["kind", () => "Input"],
  // Keep `config` set, so that a conflict with `configFrom` is still reported.
  ["config", () => ({})],
  ["compositionPolicy", () => "forbid (principal, action, resource);"],
  // Keep a profile set, or the fields that depend on it would be reported too.
  ["profile", () => "restricted"],
  ["module", () => ({ type: "OCI", oci: { ref: REF } })],
  ["module.type", inferType],
  [
    "module.from",
    // Use no placeholder path, because it would appear in errors about the compositionPolicy.
    (module, refused) =>
      inferType(module) === undefined || !isUnset(module, "allowEmpty")
        ? refused
        : undefined,
  ],
  // `ref` and `expectedDigest` may both have a digest, but the two must match.
  [
    "module.oci.ref",
    (oci) => (isUnset(oci, "expectedDigest") ? REF : "example.org/module:v1"),
  ],
  [
    "module.oci.expectedDigest",
    ({ ref }) =>
      (typeof ref === "string" && /sha256:[0-9a-f]{64}$/u.exec(ref)?.[0]) ||
      DIGEST,
  ],
  ["module.http.url", () => URL],
  ["module.http.digest", () => DIGEST],
  // `manifestURL` and `manifestDigest` must be set together.
  [
    "module.http.manifestURL",
    (http) => (isUnset(http, "manifestDigest") ? undefined : URL),
  ],
  [
    "module.http.manifestDigest",
    (http) => (isUnset(http, "manifestURL") ? undefined : DIGEST),
  ],
]);

function placeholderMap(
  entries: readonly (readonly [string, Placeholder])[],
): ReadonlyMap<string, Placeholder> {
  return new Map(
    entries.map(([path, placeholder]) => [pathOf(namesIn(path)), placeholder]),
  );
}

/** Infers the module type from the source field that is set, ignoring `module.type`. */
function inferType(module: JsonObject): string | undefined {
  const types = Object.entries(FIELD_OF_TYPE);
  return types.find(([, field]) => !isUnset(module, field))?.[0];
}
