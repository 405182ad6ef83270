import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { emptyObject, setMember } from "../../util/formats/json.js";
import { FunctionError } from "../error.js";
import { readMapEntry } from "./map-entry.js";
import { contentOf } from "./value-content.js";
import {
  bytesValues,
  decodeText,
  longKeyReason,
  maxKeyChars,
  type WireRange,
} from "./wire.js";

/** The limits for decoding a Struct or Value. */
export interface StructRules {
  /** Names the value in error messages, for example `the Input`. */
  readonly subject: string;
  /** Maximum nesting depth of objects and lists. */
  readonly maxDepth: number;
  /**
   * Maximum number of values to decode, including those that a duplicate key replaces. A decoded
   * value takes tens of times its encoded size in memory.
   */
  readonly maxValues: number;
  /**
   * An object or list at this top-level key is not decoded. It is returned empty, however deep it
   * is.
   */
  readonly opaqueKey?: string;
  /** Whether to omit an entry of an object, decode all of it, or select among the entries inside it. */
  readonly select?:
    ((key: string, entry: WireRange) => "none" | "all" | "some") | undefined;
}

// Field numbers of google.protobuf.Struct and ListValue.
export const structFieldsNumber = 1;
export const listValuesNumber = 1;

/** The one-byte tags of the fields of Struct, Value and ListValue. */
export const tag = {
  entry: 0x0a,
  key: 0x0a,
  value: 0x12,
  null: 0x08,
  number: 0x11,
  string: 0x1a,
  bool: 0x20,
  struct: 0x2a,
  list: 0x32,
} as const;

/**
 * The number of values decoded so far. Structs that share a counter also share the `maxValues`
 * limit.
 */
export interface ValueCount {
  values: number;
}

/**
 * Decodes the `google.protobuf.Struct` formed by the byte ranges `ranges`.
 *
 * Follows protobuf decoding rules: the last key wins, repeated messages merge, and a value may
 * precede its key. Objects have no prototype, so `__proto__` is an ordinary key. The generated
 * decoder would drop it.
 * @throws FunctionError wire-malformed, input-unreadable
 */
export function decodeStruct(
  bytes: Uint8Array,
  ranges: readonly WireRange[],
  rules: StructRules,
  count: ValueCount = { values: 0 },
): JsonObject {
  const target = emptyObject<JsonValue>();
  const decoding = { bytes, rules, count };
  for (const range of ranges) mergeStruct(decoding, target, range, 1);
  return target;
}

/**
 * Like {@link decodeStruct}, for a `google.protobuf.Value`. A Value without a kind is null.
 * @throws FunctionError wire-malformed, input-unreadable
 */
export function decodeValue(
  bytes: Uint8Array,
  ranges: readonly WireRange[],
  rules: StructRules,
): JsonValue {
  return mergedValue({ bytes, rules, count: { values: 0 } }, ranges, 0);
}

/** The error for a well-formed Struct or Value that exceeds a limit or is not valid JSON. */
export function unreadableError(
  subject: string,
  reason: string,
): FunctionError {
  return new FunctionError(
    "input-unreadable",
    `cannot read ${subject}: ${reason}`,
  );
}

interface Decoding {
  readonly bytes: Uint8Array;
  readonly rules: StructRules;
  readonly count: ValueCount;
}

function mergeStruct(
  decoding: Decoding,
  target: JsonObject,
  range: WireRange,
  depth: number,
): void {
  const { bytes, rules } = decoding;
  for (const entry of bytesValues(bytes, range, structFieldsNumber)) {
    const { key, values } = readMapEntry(bytes, entry, decodeText);
    if (key.length > maxKeyChars)
      throw unreadableError(rules.subject, longKeyReason(key));
    const content = depth === 1 && key === rules.opaqueKey ? "skip" : "decode";
    const selected = rules.select?.(key, entry) ?? "some";
    const inner =
      selected === "all"
        ? { ...decoding, rules: { ...rules, select: undefined } }
        : decoding;
    if (selected === "none") countValue(decoding, depth);
    else setMember(target, key, mergedValue(inner, values, depth, content));
  }
}

function mergedValue(
  decoding: Decoding,
  ranges: readonly WireRange[],
  depth: number,
  content: "decode" | "skip" = "decode",
): JsonValue {
  countValue(decoding, depth);
  const { bytes } = decoding;
  const found = contentOf(bytes, ranges);
  switch (found.kind) {
    case "null":
      return null;
    case "number":
      return decodeNumber(decoding, found.scalar);
    case "string":
      return decodeText(bytes, found.scalar);
    case "bool":
      return bytes
        .subarray(found.scalar.start, found.scalar.end)
        .some((byte) => (byte & 0x7f) !== 0);
    case "struct": {
      const target = emptyObject<JsonValue>();
      if (content === "skip") return target;
      for (const piece of found.pieces)
        mergeStruct(decoding, target, piece, depth + 1);
      return target;
    }
    case "list": {
      const target: JsonValue[] = [];
      if (content === "skip") return target;
      for (const piece of found.pieces)
        mergeList(decoding, target, piece, depth + 1);
      return target;
    }
  }
}

function countValue(decoding: Decoding, depth: number): void {
  const { subject, maxDepth, maxValues, opaqueKey } = decoding.rules;
  const outside = opaqueKey === undefined ? "" : ` outside ${opaqueKey}`;
  if (depth > maxDepth) {
    throw unreadableError(
      subject,
      `it nests deeper than ${maxDepth} levels${outside}`,
    );
  }
  decoding.count.values += 1;
  if (decoding.count.values > maxValues) {
    throw unreadableError(
      subject,
      `it has more than ${maxValues} values${outside}`,
    );
  }
}

function mergeList(
  decoding: Decoding,
  target: JsonValue[],
  range: WireRange,
  depth: number,
): void {
  for (const item of bytesValues(decoding.bytes, range, listValuesNumber))
    target.push(mergedValue(decoding, [item], depth));
}

function decodeNumber({ bytes, rules }: Decoding, range: WireRange): number {
  const view = new DataView(bytes.buffer, bytes.byteOffset);
  const number = view.getFloat64(range.start, true);
  if (!Number.isFinite(number))
    throw unreadableError(
      rules.subject,
      `it holds ${number}, which is not valid JSON`,
    );
  return number;
}
