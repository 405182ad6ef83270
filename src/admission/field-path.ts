import { quoted } from "../common/errors.js";
import type { Parsed } from "../common/ports.js";
import {
  appendFieldPath,
  isIdentifier,
  joinFieldPath,
} from "../util/formats/field-path.js";
import type { FieldLookup, PathSegment } from "./composite.js";
import { type Fields, invalidAt, textField } from "./fields.js";

const MAX_CHARS = 1024;
/** The maximum number of path segments, including the leading `spec` or `status`. */
const MAX_SEGMENTS = 32;
const MAX_INDEX_DIGITS = 4;

const ROOT = /(?:spec|status)(?![A-Za-z0-9_-])/y;
const IDENTIFIER = /[A-Za-z_][A-Za-z0-9_-]*/y;
const INDEX = /(?:0|[1-9][0-9]*)(?=\])/y;
/**
 * An unquoted name in brackets, as in Crossplane field paths. Excludes anything that resembles an
 * index, a wildcard or a quoted name, because it would be looked up literally.
 */
const BARE =
  // eslint-disable-next-line no-control-regex -- the pattern excludes control characters
  /(?:[0-9]+[^\x00-\x20"'*0-9[\\\]\x7f]|[^\x00-\x20"'*0-9+[\\\]\x7f-])[^\x00-\x20"'*[\\\]\x7f]*(?=\])/y;
/** A JSON string literal. */
// eslint-disable-next-line no-control-regex -- JSON allows them in escapes only
const STRING = /"(?:[^"\\\u0000-\u001f]|\\(?:["\\/bfnrt]|u[0-9A-Fa-f]{4}))*"/y;

/**
 * Parses a field path under `spec` or `status`. Dots separate names, and `[0]` selects a list
 * element. A name with special characters is written as a JSON string, `["…"]`, or unquoted as in
 * Crossplane, `[…]`. Both `spec["a.b"].c[0]` and `spec[a.b].c[0]` parse to `["spec", "a.b", "c",
 * 0]`. Limits: 1024 characters, 32 segments, indexes up to 9999.
 */
export function parseFieldPath(text: string): Parsed<readonly PathSegment[]> {
  if (text.length > MAX_CHARS) {
    return error(
      `the path is ${text.length} characters long, expected at most ${MAX_CHARS}`,
    );
  }
  const root = matchAt(ROOT, text, 0);
  if (root === undefined)
    return error(`expected spec.… or status.…, got ${quoted(text)}`);
  const path: PathSegment[] = [root];
  for (let at = root.length; at < text.length;) {
    const segment = readSegment(text, at);
    if (segment.kind === "error") return segment;
    path.push(segment.value.name);
    at = segment.value.end;
  }
  if (path.length === 1)
    return error(`expected a field of ${root}, got ${root} as a whole`);
  if (path.length > MAX_SEGMENTS) {
    return error(
      `the path has ${path.length} segments, expected at most ${MAX_SEGMENTS}`,
    );
  }
  return { kind: "ok", value: path };
}

/**
 * Reads the path in the required field `name` of the object at `at`.
 * @throws AdmissionError input-invalid
 */
export function readFieldPath(
  fields: Fields,
  name: string,
  at = "",
): readonly PathSegment[] {
  const fieldPath = joinFieldPath(at, name);
  const text = textField(fields.get(name), fieldPath);
  const result = parseFieldPath(text);
  if (result.kind === "ok") return result.value;
  // Do not echo a URL: it may contain a password.
  const isUrl = text.includes("://");
  throw invalidAt(
    fieldPath,
    isUrl ? "expected spec.… or status.…, got a URL" : result.message,
  );
}

/** Formats a path on one line for messages, in the syntax of {@link parseFieldPath}. */
export function formatFieldPath(path: readonly PathSegment[]): string {
  return path.reduce<string>(
    (text, segment) => appendFieldPath(text, segment, quoteName),
    "",
  );
}

/** The length of the longest label or annotation key. */
const MAX_SHOWN_NAME_CHARS = 317;

/** {@link formatFieldPath} for names that a module or a tenant chose, which it truncates. */
export function formatUntrustedPath(path: readonly PathSegment[]): string {
  return formatFieldPath(
    path.map((name) =>
      typeof name === "string" && name.length > MAX_SHOWN_NAME_CHARS
        ? `${name.slice(0, MAX_SHOWN_NAME_CHARS)}…`
        : name,
    ),
  );
}

/** Formats one segment for messages: `a`, `"a.b"` or `3`. */
function formatSegment(segment: PathSegment): string {
  return typeof segment === "number" || isIdentifier(segment)
    ? String(segment)
    : quoteName(segment);
}

function quoteName(name: string): string {
  return quoted(name, MAX_CHARS);
}

/**
 * Explains why `path` has no value: names the missing segment, or reports that the field is null.
 */
export function missingText(
  path: readonly PathSegment[],
  lookup: FieldLookup,
): string {
  const at = lookup.kind === "missing" ? lookup.at : path.length - 1;
  const segment = path[at] ?? "";
  const [name, noun] =
    typeof segment === "number"
      ? [`[${segment}]`, "element"]
      : [formatSegment(segment), "field"];
  return `${name}: ${lookup.kind === "missing" ? `no such ${noun}` : "is null"}`;
}

interface Segment {
  readonly name: PathSegment;
  /** The offset of the next segment. */
  readonly end: number;
}

function readSegment(text: string, at: number): Parsed<Segment> {
  const start = at + 1;
  if (text[at] === ".") return readName(text, start);
  if (text[at] !== "[") return syntaxError('"." or "["', text, at);
  if (text[start] === '"') return readQuoted(text, start);
  const bare = matchAt(BARE, text, start);
  return bare === undefined
    ? readIndex(text, start)
    : { kind: "ok", value: { name: bare, end: start + bare.length + 1 } };
}

function readName(text: string, start: number): Parsed<Segment> {
  const name = matchAt(IDENTIFIER, text, start);
  if (name === undefined) {
    return syntaxError(
      'a name of letters, digits, "_" and "-" (others are written ["…"])',
      text,
      start,
    );
  }
  return { kind: "ok", value: { name, end: start + name.length } };
}

function readQuoted(text: string, start: number): Parsed<Segment> {
  const json = matchAt(STRING, text, start);
  if (json === undefined)
    return syntaxError(
      "a name in double quotes, escaped as in JSON",
      text,
      start,
    );
  const close = start + json.length;
  if (text[close] !== "]") return syntaxError('"]"', text, close);
  const name = JSON.parse(json) as string;
  return { kind: "ok", value: { name, end: close + 1 } };
}

function readIndex(text: string, start: number): Parsed<Segment> {
  const digits = matchAt(INDEX, text, start);
  if (digits === undefined || digits.length > MAX_INDEX_DIGITS) {
    return syntaxError(
      'a name in double quotes, or an index from 0 to 9999, and "]"',
      text,
      start,
    );
  }
  const end = start + digits.length + 1;
  return { kind: "ok", value: { name: Number(digits), end } };
}

function matchAt(
  pattern: RegExp,
  text: string,
  at: number,
): string | undefined {
  pattern.lastIndex = at;
  return pattern.exec(text)?.[0];
}

function syntaxError(
  what: string,
  text: string,
  at: number,
): { kind: "error"; message: string } {
  const found = at < text.length ? quoted(text.slice(at), 20) : "the end";
  return error(`expected ${what} at character ${at + 1}, got ${found}`);
}

function error(message: string): { kind: "error"; message: string } {
  return { kind: "error", message };
}
