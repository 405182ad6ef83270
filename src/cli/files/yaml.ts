import type { JsonObject, JsonValue } from "@bufbuild/protobuf";
import { type Document, LineCounter } from "yaml";

import { escaped, quoted } from "../../common/errors.js";
import { yamlDocuments } from "../../util/formats/yaml-documents.js";
import { FileError } from "./error.js";
import { childPath } from "./fields.js";
import { splitJsonStream } from "./json-stream.js";
import {
  type AliasBudget,
  maxLevels,
  type ObjectNode,
  readYamlNode,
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

/** Matches a line with an unquoted Helm template action. */
const TEMPLATE = /^[^"'#]*\{\{/u;

/** The error text for a Helm template that was passed instead of its rendered output. */
export const UNRENDERED =
  "a Helm chart template ({{ … }}), expected the output of `helm template`";

function* readStream(
  text: string,
  fileName: string,
  onObject: OnObjectSource,
  onRounded: OnRoundedNumber,
): Generator<YamlDocument> {
  const nonYaml = NON_YAML_CONTENT.find(({ beginning }) =>
    beginning.test(text),
  );
  if (nonYaml !== undefined)
    throw refusal(`${escaped(fileName, 4096)}, line 1`, nonYaml.problem);
  const source = text.replace(INNER_MARK, "$<separator>");
  const budget: AliasBudget = { repeatedValues: 0 };
  const marks = innerMarks(text);
  let firstLine = 1;
  let start = 0;
  for (const part of splitJsonStream(source) ?? [source]) {
    const partStart = start;
    const offsetOf = (offset: number) => {
      const at = partStart + offset;
      return at + marks.filter((mark) => mark <= at).length;
    };
    yield* readPart(
      part,
      budget,
      fileName,
      firstLine,
      offsetOf,
      onObject,
      onRounded,
    );
    firstLine += part.split("\n").length - 1;
    start += part.length;
  }
}

/**
 * Returns the offsets of the byte order marks that {@link INNER_MARK} removes, in the text without
 * them.
 */
function innerMarks(text: string): readonly number[] {
  return [...text.matchAll(INNER_MARK)].map(
    ({ index, groups }, before) =>
      index + (groups?.["separator"] ?? "").length - before,
  );
}

function* readPart(
  source: string,
  budget: AliasBudget,
  fileName: string,
  firstLine: number,
  offsetOf: ObjectSource["offsetOf"],
  onObject: OnObjectSource,
  onRounded: OnRoundedNumber,
): Generator<YamlDocument> {
  const lines = new LineCounter();
  lines.addNewLine(0);
  for (const { index } of source.matchAll(/\n/gu)) lines.addNewLine(index + 1);
  const lineOf = (offset: number) => firstLine + lines.linePos(offset).line - 1;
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
    refuse: (offset, problem) => refuse(offset, escaped(problem, 300)),
    tooLong: (offset) =>
      refuse(offset, `the document has more than ${MAX_LEXEMES} tokens`),
    tooDeep: (offset) =>
      refuse(offset, `the document is nested deeper than ${maxLevels} levels`),
  });
  for (const document of documents) {
    const where = at(document.contents?.range[0] ?? 0);
    const value = readYamlNode(
      document.contents,
      budget,
      refuse,
      (object, { map, keys, merged }) =>
        onObject(object, { map, keys, merged, document, offsetOf, lineOf }),
      (path, written) => onRounded(path.reduce(childPath, where), written),
    );
    if (value !== null) yield { where, value };
  }
}

const SCALAR_TAGS = ["bool", "float", "int", "null"].map((name) => ({
  tag: `tag:yaml.org,2002:${name}`,
  resolve: (text: string) => text,
}));

function refusal(where: string, problem: string): FileError {
  return new FileError("file-invalid", `${where}: ${problem}`);
}
