import { quoted } from "../common/errors.js";
import { joinFieldPath } from "../util/formats/field-path.js";
import { AdmissionError } from "./error.js";
import { parseGoDuration } from "../util/formats/duration.js";
import {
  isJsonObject,
  type JsonObject,
  type JsonValue,
} from "../util/formats/json.js";
import { nearestName } from "./nearest.js";

/** The fields that an object in the Input may have. */
export interface FieldTable {
  readonly supported: readonly string[];
  /** Supported fields whose null is not treated as absent, so that their readers can refuse it. */
  readonly nonNull?: readonly string[];
  /** Fields removed since earlier versions, each with a hint that names its replacement. */
  readonly removed?: Readonly<Record<string, string>>;
}

/** An object's fields, excluding those that may be null and are. */
export type Fields = ReadonlyMap<string, JsonValue>;

/**
 * The length limit of a string field outside `config`. The longest real values are references and
 * URLs.
 */
const MAX_TEXT_CHARS = 4096;
const NAME = /^[A-Za-z_][\w-]{0,63}$/u;

/**
 * Reads the object at path `at` (empty = the root). An unknown or removed field is refused
 * regardless of its value. A known field set to null is treated as absent, unless the table lists it
 * in `nonNull`.
 *
 * The reported field does not depend on field order, which is random in a protobuf Struct. An error
 * that changed on every reconcile would make the XR's status flap.
 * @throws AdmissionError field-unknown, field-removed
 */
export function readFields(
  object: JsonObject,
  at: string,
  table: FieldTable,
): Fields {
  refuseUnknown(object, at, table);
  refuseRemoved(object, table);
  const fields = new Map<string, JsonValue>();
  for (const name of table.supported) {
    const value = ownField(object, name);
    if (value === undefined) continue;
    if (value !== null || table.nonNull?.includes(name))
      fields.set(name, value);
  }
  return fields;
}

/**
 * Reads the optional object field at `path`.
 * @param show formats a value of the wrong type for the error message
 * @throws AdmissionError input-invalid
 */
export function objectField(
  value: JsonValue | undefined,
  path: string,
  show = describe,
): JsonObject | undefined {
  if (value === undefined || isJsonObject(value)) return value;
  throw invalidAt(path, `expected an object, got ${show(value)}`);
}

/**
 * Reads the required string field at `path`, 1 to 4096 characters. Errors never include the string.
 * @throws AdmissionError input-invalid
 */
export function textField(value: JsonValue | undefined, path: string): string {
  if (value === undefined) throw invalid(`${path} is required`, path);
  if (typeof value !== "string")
    throw invalidAt(path, `expected a string, got ${describe(value)}`);
  if (value === "") throw invalid(`${path} is empty`, path);
  if (value.length > MAX_TEXT_CHARS) {
    throw invalid(
      `${path} is ${String(value.length)} characters long, expected at most ${String(MAX_TEXT_CHARS)}`,
      path,
    );
  }
  return value;
}

/**
 * Reads the Go duration at `path`, which must be positive unless `allowsZero`. `ms` is rounded up.
 * @throws AdmissionError input-invalid
 */
export function durationField(
  value: JsonValue,
  path: string,
  example: string,
  allowsZero = false,
): { readonly text: string; readonly nanos: bigint; readonly ms: number } {
  if (typeof value !== "string") {
    throw invalidAt(
      path,
      `expected a Go duration such as "${example}", got ${describe(value)}`,
    );
  }
  const duration = parseGoDuration(value);
  if (duration.kind === "error") throw invalidAt(path, duration.message);
  const { nanos } = duration;
  if (nanos < (allowsZero ? 0n : 1n)) {
    const expected = allowsZero ? "0 or more" : "more than 0";
    throw invalidAt(path, `expected ${expected}, got ${describe(value)}`);
  }
  return { text: value, nanos, ms: Math.ceil(Number(nanos) / 1e6) };
}

/** Formats a value for an error message. */
export function describe(value: JsonValue): string {
  if (typeof value === "string") return quoted(value);
  if (value === null || typeof value !== "object") return String(value);
  return isJsonObject(value) ? "an object" : "a list";
}

/**
 * Like {@link describe}, but hides strings, because a string under `module` may be a URL with a
 * password or signature.
 */
export function describeWithoutText(value: JsonValue): string {
  return typeof value === "string" ? "a string" : describe(value);
}

/** Whether a string looks like an identifier, and is therefore safe to show in messages. */
export function isName(text: string): boolean {
  return NAME.test(text);
}

/**
 * Creates an `input-invalid` error.
 * @param path the invalid field
 */
export function invalid(message: string, path = ""): AdmissionError {
  return new AdmissionError("input-invalid", message, { field: namesIn(path) });
}

/** Like {@link invalid}, with `path` as the message prefix; empty = the root. */
export function invalidAt(path: string, message: string): AdmissionError {
  return invalid(path === "" ? message : `${path}: ${message}`, path);
}

/** Splits a path that {@link joinFieldPath} built from names without dots. */
export function namesIn(path: string): readonly string[] {
  return path === "" ? [] : path.split(".");
}

/** Reads an own property, ignoring inherited ones. */
export function ownField(
  object: JsonObject,
  name: string,
): JsonValue | undefined {
  return Object.hasOwn(object, name) ? object[name] : undefined;
}

/**
 * Refuses the alphabetically first unknown field. Uses a single pass, because an XR may have very
 * many fields.
 */
function refuseUnknown(
  object: JsonObject,
  at: string,
  { supported, removed = {} }: FieldTable,
): void {
  let first: string | undefined;
  for (const name of Object.keys(object)) {
    if (supported.includes(name) || Object.hasOwn(removed, name)) continue;
    if (first === undefined || name < first) first = name;
  }
  if (first === undefined) return;
  const nearest = nearestName(first, supported);
  const hint =
    nearest === undefined
      ? `expected one of ${supported.join(", ")}`
      : `did you mean ${joinFieldPath(at, nearest)}`;
  throw new AdmissionError(
    "field-unknown",
    `unknown field ${unknownField(at, first)}, ${hint}`,
    { field: [...namesIn(at), first], suggestion: nearest },
  );
}

/** Hides a key that is not an identifier: it may be a misplaced URL that contains a password. */
function unknownField(at: string, name: string): string {
  if (isName(name)) return joinFieldPath(at, name);
  const location = at === "" ? "" : `in ${at} `;
  return `${location}(its name is not a valid field name)`;
}

function refuseRemoved(object: JsonObject, { removed = {} }: FieldTable): void {
  for (const [name, replacement] of Object.entries(removed)) {
    if (!Object.hasOwn(object, name)) continue;
    throw new AdmissionError(
      "field-removed",
      `the Input's ${name} field was removed: ${replacement}`,
      { field: [name] },
    );
  }
}
