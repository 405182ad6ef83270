import { isAlias, isScalar } from "yaml";

import type { Digest } from "../../common/ports.js";
import type { WrittenObject } from "../files/yaml.js";

/** A change of a text: what is between two places becomes something else. */
export interface Edit {
  readonly start: number;
  readonly end: number;
  readonly text: string;
}

/**
 * The changes with which the `oci` object of a module expects a digest: in `expectedDigest`, in `ref` where
 * that has a digest, or as a new field beside it. None where the fields come from a merge key: whoever reads
 * the result sees that.
 * @param appendToRef whether `ref` gets the digest where neither field has one
 */
export function digestEdits(
  text: string,
  oci: WrittenObject,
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

/** The text with all changes; of two that touch the same characters, the first. */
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

interface Part {
  readonly start: number;
  readonly end: number;
}

interface WrittenField {
  readonly key: Part;
  readonly value: Part;
  /** What the value is an alias of, else the value. */
  readonly source: Part;
}

const DIGEST = /sha256:[0-9a-f]{64}/u;

/** null = the object has no such field of its own. */
function fieldOf(
  { document, map, placeOf }: WrittenObject,
  name: string,
): WrittenField | null {
  const pair = map.items.find(({ key }) => isScalar(key) && key.value === name);
  if (pair === undefined) return null;
  const partOf = (range: readonly [number, number, number]): Part => ({
    start: placeOf(range[0]),
    end: placeOf(range[1]),
  });
  const key = partOf(pair.key.range);
  const value =
    pair.value === null
      ? { start: key.end, end: key.end }
      : partOf(pair.value.range);
  const anchored = isAlias(pair.value) ? pair.value.resolve(document) : null;
  return {
    key,
    value,
    source: anchored?.range ? partOf(anchored.range) : value,
  };
}

/** Puts a digest in the place of the one that a value has. */
function digestIn(text: string, { start, end }: Part, digest: Digest): Edit[] {
  const found = DIGEST.exec(text.slice(start, end));
  if (found === null) return [];
  const at = start + found.index;
  return [{ start: at, end: at + found[0].length, text: digest }];
}

/** Puts a digest in the place of any value, or of none. */
function newValue(
  text: string,
  { key, source }: WrittenField,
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

/** A line of its own below that of `ref`, and as far to the right. */
function newLine(text: string, ref: WrittenField, digest: Digest): Edit[] {
  const { at, lineBreak } = lineEnd(text, ref.value.end);
  const line = `${lineBreak}${indentation(text, ref)}${fieldText(text, ref, digest)}`;
  return [{ start: at, end: at, text: line }];
}

const REST_OF_LINE = /^[ \t]*(?<comma>,?)[ \t]*(?:#.*)?$/su;

/** Inside braces: on a line of its own where `ref` has one, else behind it. */
function newFlowField(text: string, ref: WrittenField, digest: Digest): Edit[] {
  const { end } = ref.value;
  const field = fieldText(text, ref, digest);
  const { at, lineBreak } = lineEnd(text, end);
  const rest = REST_OF_LINE.exec(text.slice(end, at))?.groups;
  const indent = indentation(text, ref);
  if (rest === undefined || !isFirstOfLine(text, ref)) {
    const blank = separatorOf(text, ref).endsWith(":") ? "" : " ";
    return [{ start: end, end, text: `,${blank}${field}` }];
  }
  const comma = rest["comma"] ?? "";
  return [
    ...(comma === "" ? [{ start: end, end, text: "," }] : []),
    { start: at, end: at, text: `${lineBreak}${indent}${field}${comma}` },
  ];
}

/** The field `expectedDigest` in the style of another. */
function fieldText(text: string, like: WrittenField, digest: Digest): string {
  const keyQuote = quoteAt(text, like.key.start);
  const quote = quoteAt(text, like.value.start) || keyQuote;
  return `${keyQuote}expectedDigest${keyQuote}${separatorOf(text, like)}${quote}${digest}${quote}`;
}

/** What is between key and value, unless it is more than a colon and a blank. */
function separatorOf(text: string, { key, value }: WrittenField): string {
  const between = text.slice(key.end, value.start);
  return between === ":" ? between : ": ";
}

function quoteAt(text: string, at: number): string {
  const character = text.charAt(at);
  return character === '"' || character === "'" ? character : "";
}

function isFirstOfLine(text: string, { key }: WrittenField): boolean {
  return /^[ \t]*$/u.test(text.slice(lineStart(text, key.start), key.start));
}

/** What has a line begin in the column of a field, also where that is behind a dash. */
function indentation(text: string, { key }: WrittenField): string {
  const before = text.slice(lineStart(text, key.start), key.start);
  return before.replace(/[^ \t]/gu, " ");
}

function lineStart(text: string, at: number): number {
  return text.slice(0, at).lastIndexOf("\n") + 1;
}

/** Where the line ends that has the character before `at`, and how; the last line of a text may not end. */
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
