import type { JsonObject, JsonValue } from "@bufbuild/protobuf";
import {
  type Alias,
  isAlias,
  isMap,
  isSeq,
  type ParsedNode,
  type Scalar,
  type YAMLMap,
} from "yaml";

import { quoted } from "../../common/errors.js";
import { Anchors, isMergeKey } from "../../util/yaml-documents.js";
import { isJsonObject } from "../../util/json.js";
import type { FileError } from "./error.js";
import { readPlainScalar, roundedInteger, type ScalarValue } from "./scalar.js";

/** Levels of objects and lists a document may have: an Input's `config` may have 128 of its own. */
export const maxLevels = 256;

/** Values that the aliases of a file may repeat; all others take room in the file itself. */
const MAX_REPEATED_VALUES = 1_000_000;

/** What the aliases of a file have repeated so far. */
export interface AliasBudget {
  repeatedValues: number;
}

/** What an object was read from. */
export interface ObjectNode {
  readonly map: YAMLMap.Parsed;
  /** The offset of each key that it has itself. */
  readonly keys: Readonly<Record<string, number>>;
  /** The objects whose fields it has by merge keys; the last one's count. */
  readonly merged: readonly JsonObject[];
}

/** Is told of an object and what it was read from. */
export type OnObject = (object: JsonObject, node: ObjectNode) => void;

/** Is told of a whole number that the value has rounded: where it is, from the outside in, and what is written. */
export type OnRounded = (
  path: readonly (string | number)[],
  written: bigint,
) => void;

/** Makes the refusal of what is at an offset. */
export type Refuse = (offset: number, problem: string) => FileError;

/**
 * The value of a node, aliases and merge keys resolved. Of two equal keys none wins: that is
 * refused, whatever a lenient reader would make of it.
 * @param root nested no deeper than {@link maxLevels}
 * @param onObject is told of each object once, however many aliases repeat it
 * @param onRounded is told of each place
 * @throws what `refuse` makes
 */
export function readYamlNode(
  root: ParsedNode | null,
  budget: AliasBudget,
  refuse: Refuse,
  onObject: OnObject = () => undefined,
  onRounded: OnRounded = () => undefined,
): JsonValue {
  const reading = {
    ...{ refuse, budget, onObject, anchors: new Anchors<Value>() },
    hasLarge: false,
  };
  const value = { root: read(reading, root) };
  if (reading.hasLarge) round(value, onRounded);
  return value.root as JsonValue;
}

/** As JSON has it, but for whole numbers that are too large for a `number`. */
type Value = ScalarValue | bigint | Value[] | ValueObject;
interface ValueObject {
  [name: string]: Value;
}

interface Reading {
  readonly refuse: Refuse;
  readonly budget: AliasBudget;
  readonly onObject: OnObject;
  readonly anchors: Anchors<Value>;
  /** Whether there are any bigints. */
  hasLarge: boolean;
}

/** Makes ordinary numbers of the large ones, when all are known: an alias may repeat them. */
function round(value: { root: Value }, onRounded: OnRounded): void {
  const found: (() => void)[] = [];
  const visit = (holder: ValueObject, path: readonly (string | number)[]) => {
    for (const [key, item] of Object.entries(holder)) {
      const at = [...path, Array.isArray(holder) ? Number(key) : key];
      if (typeof item === "bigint") {
        onRounded(at.slice(1), item);
        found.push(() => (holder[key] = Number(item)));
      } else if (typeof item === "object" && item !== null) {
        visit(item as ValueObject, at);
      }
    }
  };
  visit(value, []);
  for (const replace of found) replace();
}

function read(reading: Reading, node: ParsedNode | null): Value {
  if (node === null) return null;
  if (isAlias(node)) {
    const anchored = reading.anchors.repeat(node);
    if (anchored === undefined) {
      throw reading.refuse(
        node.range[0],
        `the alias ${quoted(`*${node.source}`)} stands for nothing before it`,
      );
    }
    countRepeated(reading, anchored.valueCount, node.range[0]);
    return anchored.value;
  }
  return reading.anchors.read(node, () => readContent(reading, node));
}

function readContent(
  reading: Reading,
  node: Exclude<ParsedNode, Alias.Parsed>,
): Value {
  if (isMap(node)) return readMap(reading, node);
  if (isSeq(node)) return node.items.map((item) => read(reading, item));
  return readScalar(reading, node);
}

/** A few bytes must not stand for gigabytes. */
function countRepeated(reading: Reading, count: number, offset: number): void {
  reading.budget.repeatedValues += count;
  if (reading.budget.repeatedValues <= MAX_REPEATED_VALUES) return;
  throw reading.refuse(
    offset,
    `the aliases repeat more than ${MAX_REPEATED_VALUES} values`,
  );
}

const NOTHING: readonly JsonObject[] = [];

function readMap(reading: Reading, map: YAMLMap.Parsed): ValueObject {
  const object: ValueObject = {};
  // Takes less room than a Map.
  const keys: Record<string, number> = {};
  let merged = NOTHING;
  for (const { key, value } of map.items) {
    if (key.tag === undefined && isMergeKey(key)) {
      merged = [...merged, ...merge(reading, object, value ?? key)];
      continue;
    }
    const name = readKey(reading, key);
    const [offset] = key.range;
    if (Object.hasOwn(keys, name))
      throw reading.refuse(offset, `the key ${quoted(name)} comes twice`);
    keys[name] = offset;
    object[name] = read(reading, value);
  }
  reading.onObject(object as JsonObject, { map, keys, merged });
  return object;
}

/** A key is text in JSON; Kubernetes makes text of booleans and whole numbers. */
function readKey(reading: Reading, node: ParsedNode): string {
  const [offset] = node.range;
  const key = read(reading, node);
  if (key === "__proto__")
    throw reading.refuse(offset, "the name __proto__ is not supported");
  if (typeof key === "string") return key;
  const isName =
    typeof key === "boolean" ||
    (typeof key === "number" && Number.isSafeInteger(key));
  if (isName) return String(key);
  throw reading.refuse(offset, "expected text as key: write it in quotes");
}

/**
 * As in Kubernetes, in the order of the text: a merge replaces what was before it.
 * @returns what was merged, in that order
 */
function merge(
  reading: Reading,
  target: ValueObject,
  node: ParsedNode,
): JsonObject[] {
  const value = read(reading, node);
  const sources = Array.isArray(value) ? value : [value];
  return sources.toReversed().map((source) => {
    if (!isJsonObject(source)) {
      throw reading.refuse(
        node.range[0],
        "expected an object, or a list of objects, to merge",
      );
    }
    Object.assign(target, source);
    return source as JsonObject;
  });
}

function readScalar(
  reading: Reading,
  node: Scalar.Parsed,
): ScalarValue | bigint {
  const [offset] = node.range;
  const text = String(node.value);
  const value = typedValue(node, text);
  if (value === undefined) {
    throw reading.refuse(
      offset,
      `${quoted(text)} is not a valid value for the tag ${quoted(node.tag ?? "")}`,
    );
  }
  if (typeof value === "number" && !Number.isFinite(value)) {
    throw reading.refuse(offset, `${quoted(text)} is not a valid JSON number`);
  }
  if (typeof value !== "number" || Number.isSafeInteger(value)) return value;
  const large = roundedInteger(text);
  if (large === null) return value;
  reading.hasLarge = true;
  return large;
}

/** Undefined for a text that its explicit tag does not fit. */
function typedValue(
  { tag, type }: Scalar.Parsed,
  text: string,
): ScalarValue | undefined {
  if (tag === undefined) return type === "PLAIN" ? readPlainScalar(text) : text;
  const value = readPlainScalar(text);
  switch (tag) {
    case "tag:yaml.org,2002:null":
      return value === null ? value : undefined;
    case "tag:yaml.org,2002:bool":
      return typeof value === "boolean" ? value : undefined;
    case "tag:yaml.org,2002:int":
      return Number.isInteger(value) ? value : undefined;
    case "tag:yaml.org,2002:float":
      return typeof value === "number" ? value : undefined;
    default:
      return text;
  }
}
