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
import { joinFieldPath } from "../../util/formats/field-path.js";
import { Anchors, isMergeKey } from "../../util/formats/yaml-documents.js";
import type { JsonValue } from "../../util/formats/json.js";
import { composeYaml } from "../manifest/yaml-document.js";
import { invalid, PresenceError } from "./error.js";

/** A number's source text, because a JavaScript number cannot hold every 64-bit integer. */
export class Digits {
  readonly text: string;
  constructor(text: string) {
    this.text = text;
  }
}

/** A parsed document, with aliases resolved. */
export type Tree =
  string | boolean | Digits | readonly Tree[] | ReadonlyMap<string, Tree>;

const maxBytes = 1024 * 1024;
/** The token limit equals the byte limit, because every token takes at least one byte. */
const maxLexemes = maxBytes;
/**
 * Limits the number of values after alias expansion. A document without aliases cannot exceed the
 * limit.
 */
const maxValues = maxBytes;
const strictUtf8 = new TextDecoder("utf-8", { fatal: true });

/**
 * Strictly parses a YAML 1.2 or JSON document that contains one mapping.
 * @param checkSchema called with the `schema` field before any other field is validated
 * @throws PresenceError invalid; the errors of `checkSchema`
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
 * Converts a JSON.parse() result to a tree. For canonical bytes it equals the result of
 * {@link readTree}. Null and inexact numbers become a value that every rule refuses.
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

type TreeAnchors = Anchors<Tree>;

function read(
  anchors: TreeAnchors,
  node: ParsedNode | null,
  path: string,
): Tree {
  if (isAlias(node)) {
    const anchored = anchors.repeat(node);
    if (anchored === undefined)
      throw invalid(
        `${path}: the alias *${escaped(node.source)} has no earlier anchor`,
      );
    checkCount(anchors);
    return anchored.value;
  }
  if (node === null) throw nullError(path);
  return anchors.read(node, () => {
    checkCount(anchors);
    return readContent(anchors, node, path);
  });
}

function readContent(
  anchors: TreeAnchors,
  node: ParsedNode,
  path: string,
): Tree {
  if (isMap(node)) return readMap(anchors, node, path);
  if (isSeq(node)) {
    return node.items.map((item, index) =>
      read(anchors, item, `${path}[${String(index)}]`),
    );
  }
  return readScalar(node as Scalar.Parsed, path);
}

function readScalar({ source, value }: Scalar.Parsed, path: string): Tree {
  if (typeof value === "number") return new Digits(source);
  if (typeof value === "boolean") {
    if (source === String(value)) return value;
    throw invalid(
      `${path}: expected true or false, got ${escaped(source)}: quote it if it is a string`,
    );
  }
  if (typeof value !== "string") throw nullError(path);
  if (!/\p{Cs}/u.test(value)) return value;
  throw invalid(`${path}: expected Unicode text, got half of a surrogate pair`);
}

function readMap(
  anchors: TreeAnchors,
  map: YAMLMap.Parsed,
  path: string,
): ReadonlyMap<string, Tree> {
  const fields = new Map<string, Tree>();
  const where = path === "" ? "the document" : path;
  for (const { key, value } of map.items) {
    const name = isMergeKey(key)
      ? null
      : read(anchors, key, `a key of ${where}`);
    if (name === null)
      throw invalid(`${where}: the merge key << is not supported`);
    if (typeof name !== "string")
      throw invalid(`${where}: expected strings as keys, put them in quotes`);
    if (fields.has(name))
      throw invalid(`${where}: duplicate key ${quoted(name)}`);
    fields.set(name, read(anchors, value, joinFieldPath(path, escaped(name))));
  }
  return fields;
}

function checkCount({ valueCount }: TreeAnchors): void {
  if (valueCount > maxValues)
    throw invalid("its aliases expand to more values than a document can hold");
}

function nullError(path: string): PresenceError {
  return invalid(`${path} is null: omit the field instead`);
}
