import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { listed, printable } from "../../../common/errors.js";
import { isJsonObject } from "../../../util/formats/json.js";
import { FileError } from "../error.js";

/** A value from a file, which may be absent, with its location for error messages. */
export interface Field {
  readonly value: JsonValue | undefined;
  /** For example `composition.yaml, line 1: spec.pipeline[0].step`. */
  readonly where: string;
}

/** Returns a member of an object. The member is absent if the object is absent. */
export function member(object: Field, name: string): Field {
  const members = optionalObject(object) ?? {};
  return {
    value: Object.hasOwn(members, name) ? members[name] : undefined,
    where: childPath(object.where, name),
  };
}

/** Appends a member name or list index to the `where` of a {@link Field}. */
export function childPath(where: string, key: string | number): string {
  if (typeof key === "number") return `${where}[${key}]`;
  // A file name may contain dots and colons, so only the line number shows that a field path has
  // begun.
  const separator = /, line \d+: /u.test(where) ? "." : ": ";
  return where + separator + key;
}

/** Returns a nested member. */
export function path(object: Field, ...names: string[]): Field {
  return names.reduce(member, object);
}

/** Reads an object. Returns null if the field is absent or null. */
export function optionalObject({ value, where }: Field): JsonObject | null {
  if (value === undefined || value === null) return null;
  if (!isJsonObject(value)) throw unexpected("an object", value, where);
  return value;
}

/** Reads a list. An absent or null field is an empty list. */
export function list({ value, where }: Field): Field[] {
  if (value === undefined || value === null) return [];
  if (!Array.isArray(value)) throw unexpected("a list", value, where);
  return value.map((item, i) => ({ value: item, where: childPath(where, i) }));
}

/** Reads a required, non-empty string. */
export function text({ value, where }: Field): string {
  if (typeof value !== "string" || value === "") {
    throw unexpected("text", value, where);
  }
  return value;
}

/** Reads a string. An absent or null field is "". */
export function optionalText({ value, where }: Field): string {
  if (value === undefined || value === null) return "";
  if (typeof value !== "string") throw unexpected("text", value, where);
  return value;
}

/** Reads a map of strings. An absent or null field is an empty map. */
export function texts(field: Field): Map<string, string> {
  const names = Object.keys(optionalObject(field) ?? {});
  return new Map(
    names.map((name) => [name, possiblyEmptyText(member(field, name))]),
  );
}

/** Returns the value if it is an object, otherwise `{}`. */
export function objectOrEmpty(value: JsonValue | undefined): JsonObject {
  return isJsonObject(value) ? value : {};
}

/** Returns the value if it is a string, otherwise "". */
export function textOrEmpty(value: JsonValue | undefined): string {
  return typeof value === "string" ? value : "";
}

/** Formats field paths for a message. */
export function fieldList(paths: readonly string[], maxPaths?: number): string {
  return listed(
    paths.map((one) => printable(one, 200)),
    maxPaths,
  );
}

/** Copies an object without one member. */
export function without(object: JsonObject, name: string): JsonObject {
  return Object.fromEntries(
    Object.entries(object).filter(([key]) => key !== name),
  );
}

/** Reads a required string that may be empty. */
function possiblyEmptyText({ value, where }: Field): string {
  if (typeof value !== "string") throw unexpected("text", value, where);
  return value;
}

function unexpected(
  want: string,
  got: JsonValue | undefined,
  where: string,
): FileError {
  // YAML parses unquoted yes, n and 1.10 as booleans or numbers.
  const isPlain = typeof got === "boolean" || typeof got === "number";
  const advice = want === "text" && isPlain ? ": put it in quotes" : "";
  return new FileError(
    "file-invalid",
    `${where}: expected ${want}, got ${kindOf(got)}${advice}`,
  );
}

function kindOf(value: JsonValue | undefined): string {
  if (value === undefined || value === null) return "nothing";
  if (value === "") return "empty text";
  if (Array.isArray(value)) return "a list";
  if (typeof value === "object") return "an object";
  return typeof value === "string" ? "text" : `a ${typeof value}`;
}
