/** Locates and edits fields in the text of a YAML or JSON file, which keeps its comments and layout. */
import { isAlias, isScalar, type Range } from "yaml";

import type { ObjectSource } from "./yaml.js";

/** Replaces the text between two offsets. */
export interface Edit extends Span {
  readonly text: string;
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

export interface Span {
  readonly start: number;
  readonly end: number;
}

export interface FieldSpans {
  readonly key: Span;
  readonly value: Span;
  /** The anchored node if the value is an alias, otherwise the value. */
  readonly source: Span;
}

/** Returns null if the field is absent or comes from a merge key. */
export function fieldOf(
  { document, map, offsetOf }: ObjectSource,
  name: string,
): FieldSpans | null {
  const pair = map.items.find(({ key }) => isScalar(key) && key.value === name);
  if (pair === undefined) return null;
  const key = spanOf(pair.key.range, offsetOf);
  const value =
    pair.value === null
      ? { start: key.end, end: key.end }
      : spanOf(pair.value.range, offsetOf);
  const anchored = isAlias(pair.value) ? pair.value.resolve(document) : null;
  return {
    key,
    value,
    source: anchored?.range ? spanOf(anchored.range, offsetOf) : value,
  };
}

/** Removes fields from a map that also has others. The caller must check the result. */
export function removalEdits(
  text: string,
  { map, offsetOf }: ObjectSource,
  names: readonly string[],
): Edit[] {
  const fields = map.items.map(({ key, value }) => ({
    isRemoved: isScalar(key) && names.includes(String(key.value)),
    start: offsetOf(key.range[0]),
    end: offsetOf((value ?? key).range[1]),
  }));
  const lastKept = fields.findLastIndex(({ isRemoved }) => !isRemoved);
  return fields.flatMap(({ isRemoved, start, end }, index): Edit[] => {
    if (!isRemoved) return [];
    if (!map.flow) {
      const { at, lineBreak } = lineEnd(text, end);
      return [
        { start: lineStart(text, start), end: at + lineBreak.length, text: "" },
      ];
    }
    // Remove the comma after the field, or the one before it at the end of the map.
    return index < lastKept
      ? [{ start, end: fields[index + 1]?.start ?? end, text: "" }]
      : [{ start: fields[index - 1]?.end ?? start, end, text: "" }];
  });
}

export function lastField({ map, offsetOf }: ObjectSource): FieldSpans {
  const { key = map, value } = map.items.at(-1) ?? {};
  const span = spanOf((value ?? key).range, offsetOf);
  return { key: spanOf(key.range, offsetOf), value: span, source: span };
}

function spanOf([start, end]: Range, offsetOf: ObjectSource["offsetOf"]): Span {
  return { start: offsetOf(start), end: offsetOf(end) };
}

export function quoteAt(text: string, at: number): string {
  const character = text.charAt(at);
  return character === '"' || character === "'" ? character : "";
}

export function isFirstOfLine(text: string, { key }: FieldSpans): boolean {
  return /^[ \t]*$/u.test(text.slice(lineStart(text, key.start), key.start));
}

/**
 * Returns the whitespace that aligns a new line with a field, even if the field follows a list
 * dash.
 */
export function indentation(text: string, { key }: FieldSpans): string {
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
export function lineEnd(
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
