import assert from "node:assert";

import {
  type Document,
  isAlias,
  isMap,
  isScalar,
  isSeq,
  type ParsedNode,
  type YAMLMap,
} from "yaml";

import { escaped, quoted } from "../../common/errors.js";
import {
  isMergeKey,
  yamlDocuments,
} from "../../util/formats/yaml-documents.js";
import type { AdmissionError } from "../error.js";
import { invalid } from "../fields.js";
import {
  emptyObject,
  type JsonObject,
  type JsonValue,
  setMember,
} from "../../util/formats/json.js";
import { maxLevels, tooDeep } from "./levels.js";

/**
 * Parses a single YAML 1.2 document to JSON. Refuses aliases, merge keys, duplicate keys, tags
 * outside the core schema, and nesting deeper than 64 levels. All keys are read as strings.
 * @throws AdmissionError input-invalid, with the line number
 */
export function parseYaml(text: string): JsonValue {
  const { contents } = composeYaml(text, { maxLexemes, stringKeys: true });
  return toJson(contents, locatorIn(text));
}

export interface YamlOptions {
  /** The token limit, which bounds parse time: each token costs a few microseconds. */
  readonly maxLexemes: number;
  /** Whether keys that look like numbers or booleans are read as strings. */
  readonly stringKeys: boolean;
}

/**
 * Parses a single YAML 1.2 document to a syntax tree, at most 64 levels deep. Does not check for
 * duplicate keys.
 * @throws AdmissionError input-invalid, with the line number
 */
export function composeYaml(
  text: string,
  options: YamlOptions,
): Document.Parsed {
  const at = locatorIn(text);
  const { maxLexemes, stringKeys } = options;
  const [document, second] = yamlDocuments(text, {
    composer: { schema: "core", stringKeys, version: "1.2" },
    maxLexemes,
    maxLevels,
    tooDeep,
    refuse: (offset, problem) => at(offset, escaped(problem, 200)),
    tooLong: () =>
      invalid(`it has more than ${String(maxLexemes)} YAML tokens`),
  });
  if (second !== undefined)
    throw at(second.range[0], "expected one document, got another");
  assert(document, "even an empty text has a document");
  refuseOtherVersion(document, at);
  return document;
}

/** A 64 KiB `wasmfn.yaml` has 10,000 to 21,000 tokens, depending on its line length. */
const maxLexemes = 24_576;

/** Creates an error that names the line of an offset. */
type Locator = (offset: number, problem: string) => AdmissionError;

function locatorIn(text: string): Locator {
  return (offset, problem) => {
    const line = text.slice(0, offset).split("\n").length;
    return invalid(`line ${String(line)}: ${problem}`);
  };
}

/**
 * Refuses YAML versions other than 1.2, because YAML 1.1 would change the meaning of `yes` and
 * `0777`.
 */
function refuseOtherVersion(
  { directives }: Document.Parsed,
  at: Locator,
): void {
  const { explicit, version } = directives.yaml;
  if (explicit === true && version !== "1.2")
    throw at(0, `expected YAML 1.2, got a directive for ${quoted(version)}`);
}

function toJson(node: ParsedNode | null, at: Locator): JsonValue {
  if (node === null) return null;
  if (isMap(node)) return objectOf(node, at);
  if (isSeq(node)) return node.items.map((item) => toJson(item, at));
  const [start] = node.range;
  if (isAlias(node)) throw at(start, "aliases are not supported");
  const { value } = node;
  if (typeof value === "number" && !Number.isFinite(value))
    throw at(start, `${escaped(node.source)} is out of the range of a number`);
  return value as JsonValue;
}

function objectOf(map: YAMLMap.Parsed, at: Locator): JsonObject {
  const object = emptyObject();
  for (const { key, value } of map.items) {
    const [start] = key.range;
    assert(isScalar(key) && typeof key.value === "string", "stringKeys is set");
    if (isMergeKey(key)) throw at(start, "merge keys are not supported");
    if (Object.hasOwn(object, key.value))
      throw at(start, `duplicate key ${quoted(key.value)}`);
    setMember(object, key.value, toJson(value, at));
  }
  return object;
}
