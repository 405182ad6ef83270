/**
 * Splits an export into documents and List items without parsing it. Unusual YAML, such as a quoted
 * string with an unindented line, can be split in the wrong place. `read-export.ts` detects that.
 */
import { escaped } from "../../../common/errors.js";
import { countLineBreaks } from "../../../util/formats/utf8.js";
import { FileError } from "../error.js";
import { scanJson, splitJsonStream } from "../yaml/json-stream.js";
import { SPLIT_ADVICE } from "../text.js";

/** A part of a file. */
export interface Excerpt {
  readonly text: string;
  /** The one-based line in the file on which the text begins. */
  readonly firstLine: number;
}

/** The text between two document separators. */
export interface Section extends Excerpt {
  /** Null unless the document has a top-level `items` list. */
  readonly list: SplitList | null;
}

/** A document whose text is `head`, the items and `tail`, in that order. */
export interface SplitList {
  readonly head: string;
  readonly items: readonly Excerpt[];
  readonly tail: Excerpt;
  /** The indentation and dash that begin each item of a YAML list. Null for a JSON array. */
  readonly dash: string | null;
}

/** Maximum number of documents and List items in a file, to bound memory. */
const MAX_OBJECTS = 250_000;

/** @throws FileError file-invalid if the text has too many documents and items */
export function splitExport(text: string, fileName: string): Section[] {
  const requireCount = (count: number) => {
    if (count <= MAX_OBJECTS) return;
    throw new FileError(
      "file-invalid",
      `${escaped(fileName, 4096)}: expected at most ${MAX_OBJECTS} objects, got more: ${SPLIT_ADVICE}`,
    );
  };
  const documents =
    splitJsonStream(text, requireCount) ?? splitDocuments(text, requireCount);
  let objects = 0;
  const countItem = () => requireCount((objects += 1));
  return withLines(documents, 1).map((document) => {
    const list = splitList(document, countItem);
    if (list === null) countItem();
    return { ...document, list };
  });
}

/** Numbers the lines of consecutive texts. */
function withLines(texts: readonly string[], firstLine: number): Excerpt[] {
  let line = firstLine;
  return texts.map((text, index) => {
    line += countLineBreaks(texts[index - 1] ?? "");
    return { text, firstLine: line };
  });
}

/** Splits before each `---` line, unless it ends directives such as `%YAML 1.2`. */
function splitDocuments(
  text: string,
  onDocument: (count: number) => void,
): string[] {
  const documents: string[] = [];
  let start = 0;
  for (const { index } of text.matchAll(/\n---(?![^ \t\r\n])/g)) {
    const previousLine = text.lastIndexOf("\n", index - 1) + 1;
    if (text[previousLine] === "%") continue;
    onDocument(documents.push(text.slice(start, index + 1)));
    start = index + 1;
  }
  documents.push(text.slice(start));
  return documents;
}

/** Anchors and tag directives outside the items can change the meaning of an item. */
const SHARED_DEFINITION = /&[^ ]|%TAG/;

function splitList(
  { text, firstLine }: Excerpt,
  onItem: () => void,
): SplitList | null {
  const isJson = /^(?:---)?\s*\{/.test(text);
  const { offsets, dash } = (isJson ? jsonItems : yamlItems)(text, onItem);
  const slices = [0, ...offsets].map((start, i) =>
    text.slice(start, offsets[i]),
  );
  const [head, ...items] = withLines(slices, firstLine);
  const tail = items.pop();
  if (head === undefined || tail === undefined || items.length === 0)
    return null;
  if (SHARED_DEFINITION.test(head.text + tail.text)) return null;
  return { head: head.text, items, tail, dash };
}

interface ItemOffsets extends Pick<SplitList, "dash"> {
  /** The start of each item, followed by the end of the last one. */
  readonly offsets: readonly number[];
}

/** A top-level `items` key and any comments, up to the first item. */
const YAML_ITEMS =
  /(?<![^\n])(?:items|"items"):(?:[ \t]*(?:#[^\n]*|\r)?\n){1,100}(?=(?<dash> {0,16}-)\s)/;

function yamlItems(text: string, onItem: () => void): ItemOffsets {
  const key = YAML_ITEMS.exec(text);
  const dash = key?.groups?.["dash"];
  if (key === null || dash === undefined) return { offsets: [], dash: null };
  // Matches the line break before the next item, or before the next top-level key.
  const boundary = new RegExp(
    `\\n(?:(?<item>${dash})(?![^ \\t\\r\\n])|[^ \\t\\r\\n#])`,
    "g",
  );
  boundary.lastIndex = key.index + key[0].length - 1;
  const offsets: number[] = [];
  for (const { index, groups } of text.matchAll(boundary)) {
    offsets.push(index + 1);
    if (groups?.["item"] === undefined) return { offsets, dash };
    onItem();
  }
  return { offsets: [...offsets, text.length], dash };
}

/** Each item but the first begins with its comma. */
function jsonItems(text: string, onItem: () => void): ItemOffsets {
  const offsets: number[] = [];
  let memberStart = 0;
  let inItems = false;
  scanJson(text, (character, offset, depth) => {
    if (inItems) {
      if (depth === 1) inItems = false;
      else if (depth === 2 && character === ",") onItem();
      else return;
      offsets.push(offset);
    } else if (depth === 1 && character === "[" && offsets.length === 0) {
      inItems = /^\s*"items"\s*:\s*$/.test(text.slice(memberStart, offset));
      if (inItems) offsets.push(offset + 1);
    } else if (depth === 0 || (depth === 1 && character === ",")) {
      memberStart = offset + 1;
    }
  });
  const isEmpty = text.slice(offsets[0], offsets[1]).trim() === "";
  return { offsets: isEmpty ? [] : offsets, dash: null };
}
