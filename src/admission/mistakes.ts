import { FIELD_OF_TYPE } from "../common/describe-source.js";
import { AdmissionError } from "./error.js";
import { namesIn } from "./fields.js";
import type { AdmittedInput } from "./input.js";
import { isJsonObject, type JsonObject, type JsonValue } from "../util/json.js";

/** What is wrong with an Input. */
export interface Mistakes {
  /** In the order of the server, which ends with the first; none = the Input is admitted. */
  readonly mistakes: readonly AdmissionError[];
  /** The Input with something else in the place of what is wrong; null = that did not help. */
  readonly mended: AdmittedInput | null;
}

/** Each finds a mistake. Nobody mends more at once, and a hostile Input has thousands. */
const MAX_READINGS = 50;

/**
 * Finds all mistakes of an Input with the very code that ends at the first: what was refused is left out,
 * or replaced where it is needed, and the rest is read again until it is admitted.
 * @param admit throws an AdmissionError that names its field
 */
export function findMistakes(
  input: JsonObject,
  admit: (input: JsonObject) => AdmittedInput,
): Mistakes {
  const found = new Map<string, AdmissionError>();
  /** What the file calls the fields that were misspelt. */
  const written = new Map<string, string>();
  const rest: Mendable = structuredClone(input);
  for (let i = 0; i < MAX_READINGS; i += 1) {
    try {
      const mended = admit(rest);
      return { mistakes: [...found.values()], mended };
    } catch (thrown) {
      if (!(thrown instanceof AdmissionError)) throw thrown;
      const field = thrown.field ?? [];
      const path = pathOf(field);
      // What is refused once more is what was put there instead.
      if (!found.has(path)) found.set(path, inFile(thrown, field, written));
      if (isSomethingElse(input)) break;
      const { meant } = thrown;
      if (meant !== null && rename(rest, field, meant))
        written.set(pathOf([...field.slice(0, -1), meant]), field.at(-1) ?? "");
      else if (!replace(rest, field)) break;
    }
  }
  return { mistakes: [...found.values()], mended: null };
}

type Mendable = Record<string, JsonValue>;

const INPUT_GROUP = "wasm.fn.crossplane.io/";

/** Whether this is the Input of another function, in which everything would be a mistake. */
function isSomethingElse({ apiVersion, kind }: JsonObject): boolean {
  const isOurs =
    typeof apiVersion === "string" && apiVersion.startsWith(INPUT_GROUP);
  return typeof kind === "string" && kind !== "Input" && !isOurs;
}

/** Names may have any character. */
function pathOf(field: readonly string[]): string {
  return JSON.stringify(field);
}

/** The mistake with the names that its field has in the file. */
function inFile(
  mistake: AdmissionError,
  field: readonly string[],
  written: ReadonlyMap<string, string>,
): AdmissionError {
  if (written.size === 0) return mistake;
  const names = field.map(
    (name, i) => written.get(pathOf(field.slice(0, i + 1))) ?? name,
  );
  const { code, message } = mistake;
  return new AdmissionError(code, message, { cause: mistake, field: names });
}

/** Gives a field the name that was meant, if no other has it. */
function rename(
  input: Mendable,
  field: readonly string[],
  meant: string,
): boolean {
  const { object, name } = find(input, field);
  const value = object[name];
  if (value === undefined || !isUnset(object, meant)) return false;
  Reflect.deleteProperty(object, name);
  object[meant] = value;
  return true;
}

/** Replaces what was refused, or else the object around it; false = that was the Input. */
function replace(input: Mendable, field: readonly string[]): boolean {
  if (field.length === 0) return false;
  const { object, name } = find(input, field);
  const refused = object[name];
  Reflect.deleteProperty(object, name);
  const standIn = STAND_INS.get(pathOf(field))?.(object, refused);
  if (standIn === refused) return replace(input, field.slice(0, -1));
  if (standIn !== undefined) object[name] = standIn;
  return true;
}

/** A field and the object that has it, or should. */
function find(
  input: Mendable,
  field: readonly string[],
): { readonly object: Mendable; readonly name: string } {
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

/** What is admitted in the place of a field that was refused, beside its siblings; undefined = nothing at all. */
type StandIn = (
  siblings: JsonObject,
  refused: JsonValue | undefined,
) => JsonValue | undefined;

/**
 * Other fields are left out. Where what was refused comes out again, the object around it is replaced.
 * Nothing is ever fetched from these places.
 */
const STAND_INS: ReadonlyMap<string, StandIn> = standIns([
  ["apiVersion", () => `${INPUT_GROUP}v1`],
  ["kind", () => "Input"],
  // What it is does not matter to configFrom, which it does not go with.
  ["config", () => ({})],
  ["compositionPolicy", () => "forbid (principal, action, resource);"],
  // Without it, the fields that depend on it would be reported too.
  ["profile", () => "restricted"],
  ["module", () => ({ type: "OCI", oci: { ref: REF } })],
  ["module.type", writtenType],
  [
    "module.from",
    // Another path would be named in what is said of the compositionPolicy.
    (module, refused) =>
      writtenType(module) === undefined || !isUnset(module, "allowEmpty")
        ? refused
        : undefined,
  ],
  // Both may have a digest, if it is the same.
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
  // Neither goes without the other.
  [
    "module.http.manifestURL",
    (http) => (isUnset(http, "manifestDigest") ? undefined : URL),
  ],
  [
    "module.http.manifestDigest",
    (http) => (isUnset(http, "manifestURL") ? undefined : DIGEST),
  ],
]);

function standIns(
  entries: readonly (readonly [string, StandIn])[],
): ReadonlyMap<string, StandIn> {
  return new Map(
    entries.map(([path, standIn]) => [pathOf(namesIn(path)), standIn]),
  );
}

/** The type of the source that a module has, whatever it says. */
function writtenType(module: JsonObject): string | undefined {
  const types = Object.entries(FIELD_OF_TYPE);
  return types.find(([, field]) => !isUnset(module, field))?.[0];
}
