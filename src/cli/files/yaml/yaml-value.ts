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

import { quoted } from "../../../common/errors.js";
import { Anchors, isMergeKey } from "../../../util/formats/yaml-documents.js";
import { isJsonObject } from "../../../util/formats/json.js";
import type { FileError } from "../error.js";
import { readPlainScalar, roundedInteger, type ScalarValue } from "./scalar.js";

/** Maximum nesting depth of a document. An Input's `config` alone may be 128 levels deep. */
export const maxLevels = 256;

/** Maximum number of values that a file's aliases may expand to. */
const MAX_REPEATED_VALUES = 1_000_000;

/** Counts the values of a file so far. */
export interface ValueBudget {
  /** The keys and values that are written in the file. */
  writtenValues: number;
  /** The values that aliases have expanded to. */
  repeatedValues: number;
}

/** The YAML source of an object. */
export interface ObjectNode {
  readonly map: YAMLMap.Parsed;
  /** The offset of each key, excluding merged keys. */
  readonly keys: Readonly<Record<string, number>>;
  /** The objects merged in by merge keys. The last one takes precedence. */
  readonly merged: readonly JsonObject[];
}

/** Receives each object with its YAML source. */
export type OnObject = (object: JsonObject, node: ObjectNode) => void;

/** Receives the path and exact value of each rounded integer. */
export type OnRounded = (
  path: readonly (string | number)[],
  written: bigint,
) => void;

/** Creates the error for a problem at an offset. */
export type Refuse = (offset: number, problem: string) => FileError;

/** Converts the nodes of one document to JSON. They share its anchors. */
export interface ValueReader {
  /**
   * Converts a node, resolving aliases and merge keys. Duplicate keys are refused. The result is
   * valid JSON only after {@link finish}.
   * @param root nested at most {@link maxLevels} deep
   * @param onObject called once per object, even if aliases repeat it
   * @throws the error that `refuse` creates
   */
  read(root: ParsedNode | null, refuse: Refuse, onObject?: OnObject): JsonValue;
  /**
   * Rounds the large integers of the whole document.
   * @param onRounded called for every occurrence of a rounded integer
   */
  finish(document: JsonValue, onRounded: OnRounded): JsonValue;
}

export function createValueReader(budget: ValueBudget): ValueReader {
  const anchors = new Anchors<Value>();
  let hasLarge = false;
  return {
    read(root, refuse, onObject = () => undefined) {
      const state = { refuse, budget, onObject, anchors, hasLarge };
      const value = read(state, root);
      hasLarge = state.hasLarge;
      return value as JsonValue;
    },
    finish(document, onRounded) {
      const value = { root: document };
      if (hasLarge) round(value, onRounded);
      return value.root;
    },
  };
}

/** A JSON value in which integers too large for a `number` are bigints. */
type Value = ScalarValue | bigint | Value[] | ValueObject;
interface ValueObject {
  [name: string]: Value;
}

interface ReadState {
  readonly refuse: Refuse;
  readonly budget: ValueBudget;
  readonly onObject: OnObject;
  readonly anchors: Anchors<Value>;
  /** Whether any parsed value is a bigint. */
  hasLarge: boolean;
}

/**
 * Rounds the bigints to numbers. All bigints are reported before any is rounded, because an alias
 * may repeat an object at several paths.
 */
function round(value: { root: Value }, onRounded: OnRounded): void {
  const found: (() => void)[] = [];
  const visit = (parent: ValueObject, path: readonly (string | number)[]) => {
    for (const [key, item] of Object.entries(parent)) {
      const at = [...path, Array.isArray(parent) ? Number(key) : key];
      if (typeof item === "bigint") {
        onRounded(at.slice(1), item);
        found.push(() => (parent[key] = Number(item)));
      } else if (typeof item === "object" && item !== null) {
        visit(item as ValueObject, at);
      }
    }
  };
  visit(value, []);
  for (const replace of found) replace();
}

function read(state: ReadState, node: ParsedNode | null): Value {
  if (node === null) return null;
  if (isAlias(node)) {
    const anchored = state.anchors.repeat(node);
    if (anchored === undefined) {
      // The alias may be an unquoted password, so it is not named.
      throw state.refuse(
        node.range[0],
        'an alias without a preceding anchor: if the value starts with "*", put it in quotes',
      );
    }
    countRepeated(state, anchored.valueCount, node.range[0]);
    return anchored.value;
  }
  state.budget.writtenValues += 1;
  return state.anchors.read(node, () => readContent(state, node));
}

function readContent(
  state: ReadState,
  node: Exclude<ParsedNode, Alias.Parsed>,
): Value {
  if (isMap(node)) return readMap(state, node);
  if (isSeq(node)) return node.items.map((item) => read(state, item));
  return readScalar(state, node);
}

/** Guards against alias bombs, where a few bytes expand to gigabytes. */
function countRepeated(state: ReadState, count: number, offset: number): void {
  state.budget.repeatedValues += count;
  if (state.budget.repeatedValues <= MAX_REPEATED_VALUES) return;
  throw state.refuse(
    offset,
    `the aliases repeat more than ${MAX_REPEATED_VALUES} values: use fewer aliases, or split the file`,
  );
}

const NOTHING: readonly JsonObject[] = [];

function readMap(state: ReadState, map: YAMLMap.Parsed): ValueObject {
  const object: ValueObject = {};
  // Uses less memory than a Map.
  const keys: Record<string, number> = {};
  let merged: JsonObject[] | undefined;
  for (const { key, value } of map.items) {
    if (key.tag === undefined && isMergeKey(key)) {
      merged ??= [];
      for (const source of merge(state, object, value ?? key))
        merged.push(source);
      continue;
    }
    const name = readKey(state, key);
    const [offset] = key.range;
    if (Object.hasOwn(keys, name))
      throw state.refuse(offset, `duplicate key ${quoted(name)}`);
    keys[name] = offset;
    object[name] = read(state, value);
  }
  state.onObject(object as JsonObject, {
    map,
    keys,
    merged: merged ?? NOTHING,
  });
  return object;
}

/** JSON keys are strings. Kubernetes converts boolean and integer keys to strings. */
function readKey(state: ReadState, node: ParsedNode): string {
  const [offset] = node.range;
  const key = read(state, node);
  if (key === "__proto__")
    throw state.refuse(offset, "the name __proto__ is not supported");
  if (typeof key === "string") return key;
  const isName =
    typeof key === "boolean" ||
    (typeof key === "number" && Number.isSafeInteger(key));
  if (isName) return String(key);
  throw state.refuse(offset, "expected text as key: write it in quotes");
}

/**
 * Applies a merge key in document order, as Kubernetes does: it overwrites earlier keys.
 * @returns the merged objects, in the order applied
 */
function merge(
  state: ReadState,
  target: ValueObject,
  node: ParsedNode,
): JsonObject[] {
  const value = read(state, node);
  const sources = Array.isArray(value) ? value : [value];
  return sources.toReversed().map((source) => {
    if (!isJsonObject(source)) {
      throw state.refuse(
        node.range[0],
        "expected an object, or a list of objects, to merge",
      );
    }
    Object.assign(target, source);
    return source as JsonObject;
  });
}

function readScalar(
  state: ReadState,
  node: Scalar.Parsed,
): ScalarValue | bigint {
  const [offset] = node.range;
  const text = String(node.value);
  const value = typedValue(node, text);
  if (value === undefined) {
    throw state.refuse(
      offset,
      `${quoted(text)} is not a valid value for the tag ${quoted(node.tag ?? "")}`,
    );
  }
  if (typeof value === "number" && !Number.isFinite(value)) {
    throw state.refuse(offset, `${quoted(text)} is not a valid JSON number`);
  }
  if (typeof value !== "number" || Number.isSafeInteger(value)) return value;
  const large = roundedInteger(text);
  if (large === null) return value;
  state.hasLarge = true;
  return large;
}

/** Returns undefined if the text is not valid for its explicit tag. */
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
