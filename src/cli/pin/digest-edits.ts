import type { Digest } from "../../common/ports.js";
import {
  type Edit,
  fieldOf,
  type FieldSpans,
  indentation,
  isFirstOfLine,
  lineEnd,
  quoteAt,
  type Span,
} from "../files/yaml/text-edits.js";
import type { ObjectSource } from "../files/yaml/yaml.js";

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

const DIGEST = /sha256:[0-9a-f]{64}/u;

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
