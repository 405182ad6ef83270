/**
 * Parses a file of many objects one document or List item at a time, so that the parser's limits
 * and memory use apply to each object. The result is that of `readYaml`.
 */
import type { JsonValue } from "@bufbuild/protobuf";

import { escaped } from "../../../common/errors.js";
import { countLineBreaks } from "../../../util/formats/utf8.js";
import { FileError } from "../error.js";
import { childPath, objectOrEmpty } from "./fields.js";
import { parsePlainJson } from "../yaml/plain-json.js";
import {
  type Excerpt,
  type Section,
  splitExport,
  type SplitList,
} from "./split-export.js";
import { maxFileBytes, SPLIT_ADVICE } from "../text.js";
import {
  createValueReader,
  type ValueBudget,
  type ValueReader,
} from "../yaml/yaml-value.js";
import {
  parseTrees,
  readYaml,
  requireYaml,
  TooManyTokensError,
  type YamlDocument,
  withoutInnerMarks,
} from "../yaml/yaml.js";

/** A file that has been split into objects, but not yet parsed. */
export interface Export {
  /** The text of each document, or of each of its items if it is a List. */
  readonly objects: readonly Excerpt[];
  /**
   * Parses the file.
   * @param selected if set, other documents may be omitted, and other items may be null
   * @throws FileError file-invalid
   */
  read(selected?: ReadonlySet<Excerpt>): ExportContent;
}

export interface ExportContent {
  readonly documents: readonly YamlDocument[];
  /** The exact values of the integers that were rounded, by field path. */
  readonly rounded: ReadonlyMap<string, bigint>;
}

/** Maximum keys and values in a file, to bound memory. A managed resource has 300 to 1,500. */
const MAX_VALUES = 25_000_000;

/** @throws FileError file-invalid if the file has too many objects */
export function openExport(text: string, fileName: string): Export {
  const source = withoutInnerMarks(text);
  const sections = splitExport(source, fileName);
  return {
    objects: sections.flatMap(objectsOf),
    read(selected) {
      requireYaml(text, fileName);
      try {
        return readSections(sections, fileName, selected);
      } catch (thrown) {
        if (!(thrown instanceof FileError)) throw thrown;
        return readWhole(text, fileName, thrown);
      }
    },
  };
}

function objectsOf(section: Section): readonly Excerpt[] {
  return section.list?.items ?? [section];
}

/**
 * A split in the wrong place causes an error too, so only a parse of the whole text can tell
 * whether it is invalid.
 * @param error thrown if the text is too large for that
 */
function readWhole(
  text: string,
  fileName: string,
  error: FileError,
): ExportContent {
  if (text.length > maxFileBytes || error instanceof TooManyTokensError)
    throw error;
  const rounded = new Map<string, bigint>();
  try {
    const documents = readYaml(text, fileName, undefined, (where, written) =>
      rounded.set(where, written),
    );
    return { documents, rounded };
  } catch (thrown) {
    throw thrown instanceof TooManyTokensError ? error : thrown;
  }
}

interface FileState {
  readonly fileName: string;
  readonly budget: ValueBudget;
}

/** A document whose large integers have not been rounded yet. */
interface OpenDocument extends YamlDocument {
  readonly reader: ValueReader;
}

/**
 * Like {@link Export.read}, without its fallback.
 * @throws FileError file-invalid, also if the text was split in the wrong place
 */
export function readSections(
  sections: readonly Section[],
  fileName: string,
  selected?: ReadonlySet<Excerpt>,
): ExportContent {
  const file = { fileName, budget: { writtenValues: 0, repeatedValues: 0 } };
  const isSelected = (object: Excerpt) => selected?.has(object) ?? true;
  const documents: YamlDocument[] = [];
  const rounded = new Map<string, bigint>();
  for (const section of sections) {
    if (!objectsOf(section).some(isSelected)) continue;
    const { text, firstLine, list } = section;
    const parsed =
      list === null
        ? parse(file, text, (line) => firstLine + line - 1)
        : parseList(file, firstLine, list, isSelected);
    for (const { where, value: unrounded, reader } of parsed) {
      const value = reader.finish(unrounded, (path, written) =>
        rounded.set(path.reduce(childPath, where), written),
      );
      if (value !== null) documents.push({ where, value });
    }
  }
  return { documents, rounded };
}

/** Stands for the items while the rest of a List is parsed. */
const PLACEHOLDER = "\0items";

function parseList(
  file: FileState,
  firstLine: number,
  { head, items, tail, dash }: SplitList,
  isSelected: (item: Excerpt) => boolean,
): OpenDocument[] {
  const placeholder = JSON.stringify(PLACEHOLDER);
  const start = `${head}${dash === null ? "" : `${dash} `}${placeholder}\n`;
  const startLines = countLineBreaks(start);
  const documents = parse(file, start + tail.text, (line) =>
    line > startLines
      ? tail.firstLine + line - startLines - 1
      : firstLine + line - 1,
  );
  const list = documents.find(({ value }) => onlyItem(value) === PLACEHOLDER);
  if (list === undefined) throw misplacedSplit(file, firstLine);
  objectOrEmpty(list.value)["items"] = items.map((item, index) => {
    if (!isSelected(item)) return null;
    // Parse the item inside a List of its own, so that its indentation and depth stay the same.
    const text =
      dash === null
        ? `{"items":\n[${item.text.slice(index === 0 ? 0 : ",".length)}]}`
        : `items:\n${item.text}`;
    const fileLineOf = (line: number) => item.firstLine + Math.max(line - 2, 0);
    const [own, other] = parse(file, text, fileLineOf, list.reader);
    const value = onlyItem(own?.value);
    const isAlone =
      other === undefined && Object.keys(own?.value ?? {}).length === 1;
    if (value === undefined || !isAlone)
      throw misplacedSplit(file, item.firstLine);
    return value;
  });
  return documents;
}

function onlyItem(list: JsonValue | undefined): JsonValue | undefined {
  const { items } = objectOrEmpty(list);
  return Array.isArray(items) && items.length === 1 ? items[0] : undefined;
}

/**
 * @param fileLineOf converts a one-based line of the text to that of the file
 * @param listReader has the anchors of earlier items, if the text is an item
 */
function parse(
  file: FileState,
  text: string,
  fileLineOf: (line: number) => number,
  listReader?: ValueReader,
): OpenDocument[] {
  const { fileName, budget } = file;
  if (text.length > maxFileBytes)
    throw invalid(
      file,
      fileLineOf(1),
      `expected at most ${maxFileBytes} characters in one object, got more: if this is a List, ${LIST_ADVICE}`,
    );
  const documents: OpenDocument[] = [];
  const json = parsePlainJson(text);
  if (json === null) {
    for (const tree of parseTrees(text, fileName, fileLineOf)) {
      const reader = listReader ?? createValueReader(budget);
      const value = reader.read(tree.document.contents, tree.refuse);
      documents.push({ where: tree.where, value, reader });
    }
  } else {
    const line = countLineBreaks(text.slice(0, text.indexOf("{"))) + 1;
    const where = locationOf(file, fileLineOf(line));
    const reader = createValueReader(budget);
    documents.push({ where, value: json.value, reader });
    budget.writtenValues += json.valueCount;
  }
  if (budget.writtenValues <= MAX_VALUES) return documents;
  throw invalid(
    file,
    fileLineOf(1),
    `the file has more than ${MAX_VALUES} keys and values: ${SPLIT_ADVICE}`,
  );
}

const LIST_ADVICE =
  "check that it is complete and formatted as `kubectl get` prints it";

function misplacedSplit(file: FileState, line: number): FileError {
  return invalid(
    file,
    line,
    `cannot separate the items of this large List: ${LIST_ADVICE}`,
  );
}

function invalid(file: FileState, line: number, problem: string): FileError {
  return new FileError("file-invalid", `${locationOf(file, line)}: ${problem}`);
}

function locationOf({ fileName }: FileState, line: number): string {
  return `${escaped(fileName, 4096)}, line ${line}`;
}
