import { isAlias, isScalar } from "yaml";

import type { Digest } from "../../common/ports.js";
import type { ObjectSource } from "../files/yaml/yaml.js";

/** Replaces the text between two offsets. */
export interface Edit {
  readonly start: number;
  readonly end: number;
  readonly text: string;
}

/**
 * Returns the edits that pin a module's `oci` object to a digest: in `expectedDigest`, in `ref` if
 * it has a digest, or in a new `expectedDigest` field. Returns no edit if `ref` comes from a merge
 * key; the caller detects that by parsing the result.
 * @param appendToRef whether `ref` gets the digest if neither field has a digest yet
 */
export function digestEdits(
  text: string,
  oci: ObjectSource,
  digest: Digest,
  appendToRef = false,
): readonly Edit[] {
  const ref = fieldOf(oci, "ref");
  if (ref === null) return [];
  const inRef = digestIn(text, ref.source, digest);
  const expected = fieldOf(oci, "expectedDigest");
  const isUnpinned =
    inRef.length === 0 &&
    (expected === null || digestIn(text, expected.source, digest).length === 0);
  if (appendToRef && isUnpinned) {
    const { end, start } = ref.source;
    const at = start + text.slice(start, end).replace(/["'\s]+$/u, "").length;
    return [{ start: at, end: at, text: `@${digest}` }];
  }
  if (expected !== null) return [...inRef, ...newValue(text, expected, digest)];
  if (inRef.length > 0) return inRef;
  const isFlow = oci.map.flow === true;
  return (isFlow ? newFlowField : newLine)(text, ref, digest);
}

/** Applies edits to a text. If two edits overlap, only the first is applied. */
export function applyEdits(text: string, edits: readonly Edit[]): string {
  let result = "";
  let at = 0;
  for (const edit of edits.toSorted((a, b) => a.start - b.start)) {
    if (edit.start < at) continue;
    result += text.slice(at, edit.start) + edit.text;
    at = edit.end;
  }
  return result + text.slice(at);
}

interface Span {
  readonly start: number;
  readonly end: number;
}

interface FieldSpans {
  readonly key: Span;
  readonly value: Span;
  /** The anchored node if the value is an alias, otherwise the value. */
  readonly source: Span;
}

const DIGEST = /sha256:[0-9a-f]{64}/u;

/** Returns null if the field is absent or comes from a merge key. */
function fieldOf(
  { document, map, offsetOf }: ObjectSource,
  name: string,
): FieldSpans | null {
  const pair = map.items.find(({ key }) => isScalar(key) && key.value === name);
  if (pair === undefined) return null;
  const spanOf = (range: readonly [number, number, number]): Span => ({
    start: offsetOf(range[0]),
    end: offsetOf(range[1]),
  });
  const key = spanOf(pair.key.range);
  const value =
    pair.value === null
      ? { start: key.end, end: key.end }
      : spanOf(pair.value.range);
  const anchored = isAlias(pair.value) ? pair.value.resolve(document) : null;
  return {
    key,
    value,
    source: anchored?.range ? spanOf(anchored.range) : value,
  };
}

/** Replaces the digest inside a value, if it has one. */
function digestIn(text: string, { start, end }: Span, digest: Digest): Edit[] {
  const found = DIGEST.exec(text.slice(start, end));
  if (found === null) return [];
  const at = start + found.index;
  return [{ start: at, end: at + found[0].length, text: digest }];
}

/** Sets a field to a digest, whether its current value is a digest, other text or empty. */
function newValue(
  text: string,
  { key, source }: FieldSpans,
  digest: Digest,
): Edit[] {
  const replaced = digestIn(text, source, digest);
  if (replaced.length > 0) return replaced;
  const keyQuote = quoteAt(text, key.start);
  if (source.end > source.start) {
    const quote = quoteAt(text, source.start) || keyQuote;
    return [{ ...source, text: quote + digest + quote }];
  }
  const colon = /^[ \t]*:/u.exec(text.slice(key.end, key.end + 100));
  if (colon === null) return [];
  const at = key.end + colon[0].length;
  return [{ start: at, end: at, text: ` ${keyQuote}${digest}${keyQuote}` }];
}

/** Adds `expectedDigest` on a new line below `ref`, with the same indentation. */
function newLine(text: string, ref: FieldSpans, digest: Digest): Edit[] {
  const { at, lineBreak } = lineEnd(text, ref.value.end);
  const line = `${lineBreak}${indentation(text, ref)}${fieldText(text, ref, digest)}`;
  return [{ start: at, end: at, text: line }];
}

const REST_OF_LINE = /^[ \t]*(?<comma>,?)[ \t]*(?:#.*)?$/su;

/**
 * Adds `expectedDigest` to a flow mapping: on a new line if `ref` has its own line, otherwise after
 * `ref`.
 */
function newFlowField(text: string, ref: FieldSpans, digest: Digest): Edit[] {
  const { end } = ref.value;
  const field = fieldText(text, ref, digest);
  const { at, lineBreak } = lineEnd(text, end);
  const rest = REST_OF_LINE.exec(text.slice(end, at))?.groups;
  const indent = indentation(text, ref);
  if (rest === undefined || !isFirstOfLine(text, ref)) {
    const space = separatorOf(text, ref).endsWith(":") ? "" : " ";
    return [{ start: end, end, text: `,${space}${field}` }];
  }
  const comma = rest["comma"] ?? "";
  return [
    ...(comma === "" ? [{ start: end, end, text: "," }] : []),
    { start: at, end: at, text: `${lineBreak}${indent}${field}${comma}` },
  ];
}

/** Formats `expectedDigest` with the quoting and spacing of another field. */
function fieldText(text: string, like: FieldSpans, digest: Digest): string {
  const keyQuote = quoteAt(text, like.key.start);
  const quote = quoteAt(text, like.value.start) || keyQuote;
  return `${keyQuote}expectedDigest${keyQuote}${separatorOf(text, like)}${quote}${digest}${quote}`;
}

/** Returns ":" if the field has no space after its colon, otherwise ": ". */
function separatorOf(text: string, { key, value }: FieldSpans): string {
  const between = text.slice(key.end, value.start);
  return between === ":" ? between : ": ";
}

function quoteAt(text: string, at: number): string {
  const character = text.charAt(at);
  return character === '"' || character === "'" ? character : "";
}

function isFirstOfLine(text: string, { key }: FieldSpans): boolean {
  return /^[ \t]*$/u.test(text.slice(lineStart(text, key.start), key.start));
}

/**
 * Returns the whitespace that aligns a new line with a field, even if the field follows a list
 * dash.
 */
function indentation(text: string, { key }: FieldSpans): string {
  const before = text.slice(lineStart(text, key.start), key.start);
  return before.replace(/[^ \t]/gu, " ");
}

function lineStart(text: string, at: number): number {
  return text.slice(0, at).lastIndexOf("\n") + 1;
}

/**
 * Returns the end offset and line break of the line that contains the character before `at`. The
 * last line may have no line break.
 */
function lineEnd(
  text: string,
  at: number,
): { readonly at: number; readonly lineBreak: string } {
  const found = text.indexOf("\n", at - 1);
  const lineFeed = found === -1 ? text.length : found;
  const isWindows = /\r\n/u.test(text.slice(lineFeed - 1, lineFeed + 1));
  if (found !== -1)
    return isWindows
      ? { at: lineFeed - 1, lineBreak: "\r\n" }
      : { at: lineFeed, lineBreak: "\n" };
  const lineBreak = text.includes("\r\n") ? "\r\n" : "\n";
  return { at: text.length, lineBreak };
}
