import type { JsonObject, JsonValue } from "@bufbuild/protobuf";
import { type Document, LineCounter } from "yaml";

import { escaped, quoted } from "../../common/errors.js";
import { yamlDocuments } from "../../util/yaml-documents.js";
import { FileError } from "./error.js";
import { placeIn } from "./fields.js";
import { splitJsonStream } from "./json-stream.js";
import {
  type AliasBudget,
  maxLevels,
  type ObjectNode,
  readYamlNode,
} from "./yaml-value.js";

/** One document of a YAML stream, and where messages say it is. */
export interface YamlDocument {
  /** For example `functions.yaml, line 12`. */
  readonly where: string;
  readonly value: JsonValue;
}

/** Where an object is written, for whoever points at its text or changes it. */
export interface WrittenObject extends ObjectNode {
  readonly document: Document.Parsed;
  /** The place in the whole text of an offset that the tree has. */
  readonly placeOf: (offset: number) => number;
  /** The line of such an offset, from 1. */
  readonly lineOf: (offset: number) => number;
}

/**
 * Reads a YAML stream the way Kubernetes does, or a stream of JSON values, which may follow each
 * other as they are; empty documents are left out. Whatever the text holds, this takes a bounded
 * amount of stack and memory.
 * @param fileName what messages call it
 * @param onObject is told of each object, as it is in the values
 * @param onRounded is told of each whole number that the values have rounded
 * @throws FileError file-invalid, naming the line
 */
export function readYaml(
  text: string,
  fileName: string,
  onObject: OnWrittenObject = () => undefined,
  onRounded: OnRoundedNumber = () => undefined,
): YamlDocument[] {
  return [...readStream(text, fileName, onObject, onRounded)];
}

/** Is told of an object and where it is written. */
export type OnWrittenObject = (
  object: JsonObject,
  written: WrittenObject,
) => void;
/** @param where as that of a field */
type OnRoundedNumber = (where: string, written: bigint) => void;

/** Kubernetes drops a byte order mark before each document; the decoder has dropped the first. */
const INNER_MARK = /^(?<separator>---.*\r?\n)\uFEFF/gmu;
/** Kubernetes refuses these too. */
const CONTROL_CHARACTER = /(?![\t\n\r\u0085])\p{Cc}/u;
/** Lexemes of one document: a memory bound, about 20,000 pipeline steps. */
const MAX_LEXEMES = 2_000_000;

/** What is saved in a file's stead, or above its text; YAML would take it for a text. */
const STAND_INS = [
  {
    beginning: /^\s*\/[/*]/u,
    problem: "a comment that begins with / (in YAML it is #, JSON has none)",
  },
  {
    beginning: /^\s*<(?:!doctype|html|\?xml)/iu,
    problem: "a page of HTML or XML, expected YAML or JSON",
  },
  {
    beginning: /^version https:\/\/git-lfs/u,
    problem: "a Git LFS pointer: fetch the content with `git lfs pull`",
  },
] as const;

/** What a chart has where YAML would have a value or a key; in quotes it is text. */
const TEMPLATE = /^[^"'#]*\{\{/u;

/** What is wrong with a chart that was given in the place of what comes of it. */
export const UNRENDERED =
  "a Helm chart template ({{ … }}), expected the output of `helm template`";

function* readStream(
  text: string,
  fileName: string,
  onObject: OnWrittenObject,
  onRounded: OnRoundedNumber,
): Generator<YamlDocument> {
  const standIn = STAND_INS.find(({ beginning }) => beginning.test(text));
  if (standIn !== undefined)
    throw refusal(`${escaped(fileName, 4096)}, line 1`, standIn.problem);
  const source = text.replace(INNER_MARK, "$<separator>");
  const budget: AliasBudget = { repeatedValues: 0 };
  const marks = innerMarks(text);
  let firstLine = 1;
  let start = 0;
  for (const part of splitJsonStream(source) ?? [source]) {
    const partStart = start;
    const placeOf = (offset: number) => {
      const at = partStart + offset;
      return at + marks.filter((mark) => mark <= at).length;
    };
    yield* readPart(
      ...[part, budget, fileName, firstLine, placeOf],
      ...[onObject, onRounded],
    );
    firstLine += part.split("\n").length - 1;
    start += part.length;
  }
}

/** Where the marks were that {@link INNER_MARK} drops, in the text without them. */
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
  placeOf: WrittenObject["placeOf"],
  onObject: OnWrittenObject,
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
      // What plain text means is decided in scalar.ts.
      schema: "failsafe",
      customTags: (tags) => [...tags, ...SCALAR_TAGS],
    },
    ...{ maxLexemes: MAX_LEXEMES, maxLevels },
    refuse: (offset, problem) => refuse(offset, escaped(problem, 300)),
    tooLong: (offset) =>
      refuse(offset, `the document has more than ${MAX_LEXEMES} tokens`),
    tooDeep: (offset) =>
      refuse(offset, `it nests deeper than ${maxLevels} levels`),
  });
  for (const document of documents) {
    const where = at(document.contents?.range[0] ?? 0);
    const value = readYamlNode(
      ...[document.contents, budget, refuse],
      (object, { map, keys, merged }) =>
        onObject(object, { map, keys, merged, document, placeOf, lineOf }),
      (path, written) => onRounded(path.reduce(placeIn, where), written),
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
