import {
  type Document,
  isAlias,
  isMap,
  isScalar,
  isSeq,
  type ParsedNode,
  type Scalar,
  type YAMLMap,
} from "yaml";

import { errorText, escaped, quoted } from "../../common/errors.js";
import { joinFieldPath } from "../../util/field-path.js";
import { Anchors, isMergeKey } from "../../util/yaml-documents.js";
import type { JsonValue } from "../../util/json.js";
import { composeYaml } from "../manifest/yaml-document.js";
import { invalid, PresenceError } from "./error.js";

/** A number as it is written: not every one of 64 bits is a number to JavaScript. */
export class Digits {
  readonly text: string;
  constructor(text: string) {
    this.text = text;
  }
}

/** What a document says, aliases resolved. */
export type Tree =
  string | boolean | Digits | readonly Tree[] | ReadonlyMap<string, Tree>;

const maxBytes = 1024 * 1024;
/** Each takes a byte or more. */
const maxLexemes = maxBytes;
/** Values with those that aliases repeat; more do not fit into so many bytes by themselves. */
const maxValues = maxBytes;
const strictUtf8 = new TextDecoder("utf-8", { fatal: true });

/**
 * Reads the one mapping of a YAML 1.2 or JSON document, strictly: nothing is repaired.
 * @param checkSchema is handed what the field `schema` says, before anything is complained of
 * @throws PresenceError invalid; what `checkSchema` throws
 */
export function readTree(
  bytes: Uint8Array,
  checkSchema: (schema: string | undefined) => void,
): ReadonlyMap<string, Tree> {
  const { contents } = documentOf(bytes);
  if (!isMap(contents)) throw invalid("expected an object with fields");
  const schema = schemaOf(contents);
  if (schema === undefined && contents.has("abi")) {
    throw new PresenceError(
      "schema",
      "this is a module's own manifest (wasmfn.yaml), which lists its requirements: expected a signed module manifest's document; see `module inspect` for module manifests",
    );
  }
  checkSchema(schema);
  return readMap(new Anchors(), contents, "");
}

/**
 * The tree of what JSON.parse() made: of canonical bytes it is the same. A number that is not exact, and
 * null, come out as what no rule allows.
 */
export function treeOfJson(value: JsonValue): Tree {
  if (typeof value === "number")
    return new Digits(Number.isSafeInteger(value) ? String(value) : "");
  if (value === null) return new Digits("");
  if (typeof value !== "object") return value;
  if (Array.isArray(value)) return (value as JsonValue[]).map(treeOfJson);
  return new Map(
    Object.entries(value).map(([name, field]) => [name, treeOfJson(field)]),
  );
}

function documentOf(bytes: Uint8Array): Document.Parsed {
  if (bytes.length > maxBytes) {
    throw invalid(
      `it has ${String(bytes.length)} bytes, expected at most ${String(maxBytes)} (1 MiB)`,
    );
  }
  let text: string;
  try {
    text = strictUtf8.decode(bytes);
  } catch {
    throw invalid("it is not UTF-8");
  }
  if (text.trim() === "") throw invalid("it is empty");
  try {
    return composeYaml(text, { maxLexemes, stringKeys: false });
  } catch (thrown) {
    throw invalid(errorText(thrown));
  }
}

function schemaOf(map: YAMLMap.Parsed): string | undefined {
  const pair = map.items.find(
    ({ key }) => isScalar(key) && key.value === "schema",
  );
  const value = pair?.value;
  return isScalar(value) && typeof value.value === "string"
    ? value.value
    : undefined;
}

type Reading = Anchors<Tree>;

function read(reading: Reading, node: ParsedNode | null, path: string): Tree {
  if (isAlias(node)) {
    const anchored = reading.repeat(node);
    if (anchored === undefined)
      throw invalid(
        `${path}: the alias *${escaped(node.source)} stands for nothing before it`,
      );
    checkCount(reading);
    return anchored.value;
  }
  if (node === null) throw isNull(path);
  return reading.read(node, () => {
    checkCount(reading);
    return readContent(reading, node, path);
  });
}

function readContent(reading: Reading, node: ParsedNode, path: string): Tree {
  if (isMap(node)) return readMap(reading, node, path);
  if (isSeq(node)) {
    return node.items.map((item, index) =>
      read(reading, item, `${path}[${String(index)}]`),
    );
  }
  return readScalar(node as Scalar.Parsed, path);
}

function readScalar({ source, value }: Scalar.Parsed, path: string): Tree {
  if (typeof value === "number") return new Digits(source);
  if (typeof value === "boolean") {
    if (source === String(value)) return value;
    throw invalid(
      `${path}: expected true or false, got ${escaped(source)}: a text is in quotes`,
    );
  }
  if (typeof value !== "string") throw isNull(path);
  if (!/\p{Cs}/u.test(value)) return value;
  throw invalid(`${path}: expected text, got half a character`);
}

function readMap(
  reading: Reading,
  map: YAMLMap.Parsed,
  path: string,
): ReadonlyMap<string, Tree> {
  const fields = new Map<string, Tree>();
  const where = path === "" ? "the document" : path;
  for (const { key, value } of map.items) {
    const name = isMergeKey(key)
      ? null
      : read(reading, key, `a key of ${where}`);
    if (name === null)
      throw invalid(`${where}: the merge key << is not supported`);
    if (typeof name !== "string")
      throw invalid(`${where}: expected texts as keys, write them in quotes`);
    if (fields.has(name))
      throw invalid(`${where}: the key ${quoted(name)} comes twice`);
    fields.set(name, read(reading, value, joinFieldPath(path, escaped(name))));
  }
  return fields;
}

function checkCount({ valueCount }: Reading): void {
  if (valueCount > maxValues)
    throw invalid("its aliases repeat more than a document can hold");
}

function isNull(path: string): PresenceError {
  return invalid(`${path} is null: leave out what is not declared`);
}
