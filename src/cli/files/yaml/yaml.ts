import type { JsonObject, JsonValue } from "@bufbuild/protobuf";
import { type Document, LineCounter } from "yaml";

import { escaped, quoted } from "../../../common/errors.js";
import { countLineBreaks } from "../../../util/formats/utf8.js";
import { yamlDocuments } from "../../../util/formats/yaml-documents.js";
import { FileError } from "../error.js";
import { childPath } from "../objects/fields.js";
import { splitJsonStream } from "./json-stream.js";
import {
  createValueReader,
  maxLevels,
  type ObjectNode,
  type Refuse,
  type ValueBudget,
} from "./yaml-value.js";

/** One document of a YAML stream, with its location for error messages. */
export interface YamlDocument {
  /** For example `functions.yaml, line 12`. */
  readonly where: string;
  readonly value: JsonValue;
}

/** The source location of an object, for reporting or editing it. */
export interface ObjectSource extends ObjectNode {
  readonly document: Document.Parsed;
  /** Converts a syntax tree offset to an offset in the whole text. */
  readonly offsetOf: (offset: number) => number;
  /** Converts a syntax tree offset to a one-based line number. */
  readonly lineOf: (offset: number) => number;
}

/**
 * Parses a YAML stream as Kubernetes does, or a stream of concatenated JSON values. Empty documents
 * are skipped. Stack and memory use are bounded for any input.
 * @param fileName the file's name in error messages
 * @param onObject called with each parsed object
 * @param onRounded called with each integer that was rounded
 * @throws FileError file-invalid, with the line number
 */
export function readYaml(
  text: string,
  fileName: string,
  onObject: OnObjectSource = () => undefined,
  onRounded: OnRoundedNumber = () => undefined,
): YamlDocument[] {
  return [...readStream(text, fileName, onObject, onRounded)];
}

/** Receives each object with its source location. */
export type OnObjectSource = (
  object: JsonObject,
  written: ObjectSource,
) => void;
/** @param where in the format of `Field.where` */
type OnRoundedNumber = (where: string, written: bigint) => void;

/**
 * Matches a byte order mark after a document separator. Kubernetes drops the mark before each
 * document; the text decoder has already dropped the first document's.
 */
const INNER_MARK = /^(?<separator>---.*\r?\n)\uFEFF/gmu;
/** Control characters that are refused, as they are by Kubernetes. */
const CONTROL_CHARACTER = /(?![\t\n\r\u0085])\p{Cc}/u;
/** Maximum lexemes per document, to bound memory. Enough for about 20,000 pipeline steps. */
const MAX_LEXEMES = 2_000_000;

/**
 * Non-YAML content that is often saved by accident instead of the YAML, or before it. A YAML parser
 * would read it as a string.
 */
const NON_YAML_CONTENT = [
  {
    beginning: /^\s*\/[/*]/u,
    problem: "a comment that begins with / (in YAML it is #, JSON has none)",
  },
  {
    beginning: /^\s*<(?:!doctype|html|\?xml)/iu,
    problem: "an HTML or XML page, expected YAML or JSON",
  },
  {
    beginning: /^version https:\/\/git-lfs/u,
    problem: "a Git LFS pointer: fetch the content with `git lfs pull`",
  },
] as const;

/** Matches a line with an unquoted template action. */
const TEMPLATE = /^[^"'#]*\{\{/u;

/** The error text for a template that was passed instead of its rendered output. */
export const UNRENDERED =
  "a template ({{ … }}), expected YAML: render it first";

/** @throws FileError file-invalid if the text is clearly not YAML */
export function requireYaml(text: string, fileName: string): void {
  const nonYaml = NON_YAML_CONTENT.find(({ beginning }) =>
    beginning.test(text),
  );
  if (nonYaml !== undefined)
    throw refusal(`${escaped(fileName, 4096)}, line 1`, nonYaml.problem);
}

/** Removes the byte order marks that follow document separators. */
export function withoutInnerMarks(text: string): string {
  return text.includes("\uFEFF")
    ? text.replace(INNER_MARK, "$<separator>")
    : text;
}

function* readStream(
  text: string,
  fileName: string,
  onObject: OnObjectSource,
  onRounded: OnRoundedNumber,
): Generator<YamlDocument> {
  requireYaml(text, fileName);
  const source = withoutInnerMarks(text);
  const budget: ValueBudget = { writtenValues: 0, repeatedValues: 0 };
  const marksUpTo = innerMarkCounter(text);
  let linesBefore = 0;
  let start = 0;
  for (const part of splitJsonStream(source) ?? [source]) {
    const [partStart, partLinesBefore] = [start, linesBefore];
    const offsetOf = (offset: number) =>
      partStart + offset + marksUpTo(partStart + offset);
    const trees = parseTrees(part, fileName, (line) => partLinesBefore + line);
    for (const { document, where, lineOf, refuse } of trees) {
      const reader = createValueReader(budget);
      const value = reader.finish(
        reader.read(
          document.contents,
          refuse,
          (object, { map, keys, merged }) =>
            onObject(object, { map, keys, merged, document, offsetOf, lineOf }),
        ),
        (path, written) => onRounded(path.reduce(childPath, where), written),
      );
      if (value !== null) yield { where, value };
    }
    linesBefore += countLineBreaks(part);
    start += part.length;
  }
}

/**
 * Returns a function that counts the byte order marks that {@link INNER_MARK} removes up to an
 * offset in the text without them.
 */
function innerMarkCounter(text: string): (offset: number) => number {
  // A LineCounter does a binary search in any ascending offsets.
  const marks = new LineCounter();
  for (const { index, groups } of text.matchAll(INNER_MARK)) {
    const separator = groups?.["separator"] ?? "";
    marks.addNewLine(index + separator.length - marks.lineStarts.length);
  }
  return (offset) => marks.linePos(offset).line;
}

/** The syntax tree of a document, with its location. */
export interface DocumentTree
  extends
    Pick<ObjectSource, "document" | "lineOf">,
    Pick<YamlDocument, "where"> {
  readonly refuse: Refuse;
}

/** A document exceeds the token limit. */
export class TooManyTokensError extends FileError {}

/**
 * Lazily parses a part of a file into syntax trees.
 * @param fileLineOf converts a one-based line of the part to that of the file
 * @throws FileError file-invalid, with the line number
 */
export function* parseTrees(
  source: string,
  fileName: string,
  fileLineOf: (line: number) => number,
): Generator<DocumentTree> {
  const lines = new LineCounter();
  lines.addNewLine(0);
  for (const { index } of source.matchAll(/\n/gu)) lines.addNewLine(index + 1);
  const lineOf = (offset: number) => fileLineOf(lines.linePos(offset).line);
  const at = (offset: number) =>
    `${escaped(fileName, 4096)}, line ${lineOf(offset)}`;
  const refuse = (offset: number, problem: string) => {
    const { line } = lines.linePos(offset);
    const [start, end] = lines.lineStarts.slice(line - 1, line + 1);
    const isTemplate = TEMPLATE.test(source.slice(start, end));
    return refusal(at(offset), isTemplate ? UNRENDERED : problem);
  };

  const control = CONTROL_CHARACTER.exec(source);
  if (control !== null) {
    const cause =
      control[0] === "\0"
        ? ": this may be UTF-16 without a byte order mark, save it as UTF-8"
        : "";
    throw refuse(
      control.index,
      `the control character ${quoted(control[0])}${cause}`,
    );
  }
  const documents = yamlDocuments(source, {
    composer: {
      // scalar.ts resolves the types of plain scalars.
      schema: "failsafe",
      customTags: (tags) => [...tags, ...SCALAR_TAGS],
    },
    maxLexemes: MAX_LEXEMES,
    maxLevels,
    refuse: (offset, problem) => refuse(offset, withoutValue(problem)),
    tooLong: (offset) =>
      new TooManyTokensError(
        "file-invalid",
        `${at(offset)}: the document has more than ${MAX_LEXEMES} tokens: split it into smaller documents, such as one for each item of a List`,
      ),
    tooDeep: (offset) =>
      refuse(
        offset,
        `the document is nested deeper than ${maxLevels} levels: reduce the nesting, or store the nested data as a string`,
      ),
  });
  for (const document of documents) {
    const where = at(document.contents?.range[0] ?? 0);
    yield { document, where, lineOf, refuse };
  }
}

/** The library's messages about a tag or a block scalar's header quote it, and it may be a password. */
function withoutValue(problem: string): string {
  if (
    /^(?:Unresolved tag|Could not resolve tag|The !|Verbatim tags|Not a valid tag)/u.test(
      problem,
    )
  )
    return 'an unsupported tag: if the value starts with "!", put it in quotes';
  if (/^(?:Block scalar header|Not a YAML token)/u.test(problem))
    return 'unexpected text, as after "|" or ">": if the value starts with one of them, put it in quotes';
  return escaped(problem, 300);
}

const SCALAR_TAGS = ["bool", "float", "int", "null"].map((name) => ({
  tag: `tag:yaml.org,2002:${name}`,
  resolve: (text: string) => text,
}));

function refusal(where: string, problem: string): FileError {
  return new FileError("file-invalid", `${where}: ${problem}`);
}
