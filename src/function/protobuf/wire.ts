/**
 * Reads protobuf messages in place, without decoding them. This file handles the fields of any
 * message; the other files handle maps, Structs and Values.
 *
 * A message field may occur several times, and decoders merge the occurrences. The byte range of
 * one occurrence is called a "piece".
 */
import {
  type Cursor,
  readVarint,
  VARINT_TRUNCATED,
} from "../../util/formats/varint.js";
import { FunctionError } from "../error.js";

/** Protobuf's wire types; 6 and 7 do not exist. */
export const wireType = {
  varint: 0,
  fixed64: 1,
  bytes: 2,
  startGroup: 3,
  endGroup: 4,
  fixed32: 5,
} as const;

/** A byte range; `end` is exclusive. */
export interface WireRange {
  readonly start: number;
  readonly end: number;
}

/**
 * Iterates over the fields of one message without decoding their values: `while (reader.next()) …`.
 *
 * Skips groups of any depth without recursion. Refuses encodings that decoders disagree on, so that
 * the host and a guest always see the same fields.
 */
export class WireReader {
  /** The number of the current field. */
  fieldNumber = 0;
  /** One of {@link wireType}, never `endGroup`. */
  wireType = 0;
  /** The offset of the current field's tag. */
  start = 0;
  /** The offset of the next field. */
  end = 0;
  /**
   * The range of the field's value, without tag and length. For a group, the range between its two
   * tags.
   */
  valueStart = 0;
  valueEnd = 0;

  readonly #cursor: Cursor;
  readonly #limit: number;

  constructor(
    bytes: Uint8Array,
    range: WireRange = { start: 0, end: bytes.length },
  ) {
    this.#cursor = { bytes, at: range.start };
    this.#limit = range.end;
  }

  /**
   * Advances to the next field. Returns false at the end of the message.
   * @throws FunctionError wire-malformed
   */
  next(): boolean {
    if (this.#cursor.at >= this.#limit) return false;
    this.start = this.#cursor.at;
    this.#readTag();
    const { fieldNumber, wireType: type } = this;
    switch (type) {
      case wireType.endGroup:
        throw malformed("an end-group tag has no start-group tag");
      case wireType.startGroup:
        this.valueStart = this.#cursor.at;
        this.valueEnd = this.#skipGroup(fieldNumber);
        break;
      default:
        this.#skipScalar(type);
        this.valueEnd = this.#cursor.at;
    }
    this.fieldNumber = fieldNumber;
    this.wireType = type;
    this.end = this.#cursor.at;
    return true;
  }

  /** The current field's value as a range. */
  value(): WireRange {
    return { start: this.valueStart, end: this.valueEnd };
  }

  #readTag(): void {
    const tag = this.#readVarint();
    // Some decoders truncate a longer tag to 32 bits, and would read a different field number.
    if (tag > 0xffff_ffff) throw malformed("a tag exceeds 32 bits");
    this.wireType = tag & 7;
    this.fieldNumber = tag >>> 3;
    if (this.fieldNumber === 0) throw malformed("a field has number 0");
  }

  #skipScalar(type: number): void {
    switch (type) {
      case wireType.varint:
        this.valueStart = this.#cursor.at;
        this.#readVarint();
        return;
      case wireType.fixed64:
        return this.#skipBytes(8);
      case wireType.bytes:
        return this.#skipBytes(this.#readVarint());
      case wireType.fixed32:
        return this.#skipBytes(4);
      default:
        throw malformed(`wire type ${type} does not exist`);
    }
  }

  #skipBytes(count: number): void {
    if (count > this.#limit - this.#cursor.at)
      throw malformed("a field is truncated");
    this.valueStart = this.#cursor.at;
    this.#cursor.at += count;
  }

  /** Skips a group, and returns the offset of its end-group tag. */
  #skipGroup(groupNumber: number): number {
    const open = [groupNumber];
    for (;;) {
      const tagStart = this.#cursor.at;
      this.#readTag();
      const valueStart = this.valueStart;
      if (this.wireType === wireType.startGroup) {
        open.push(this.fieldNumber);
      } else if (this.wireType === wireType.endGroup) {
        if (open.pop() !== this.fieldNumber)
          throw malformed(
            "an end-group tag does not match its start-group tag",
          );
        if (open.length === 0) return tagStart;
      } else {
        this.#skipScalar(this.wireType);
        this.valueStart = valueStart;
      }
    }
  }

  #readVarint(): number {
    const value = readVarint(this.#cursor, this.#limit);
    if (value >= 0) return value;
    throw malformed(
      value === VARINT_TRUNCATED
        ? "a varint is truncated"
        : "a varint exceeds 64 bits",
    );
  }
}

/**
 * Yields the values of one length-delimited field, in order. Like decoders, skips occurrences with
 * another wire type.
 * @throws FunctionError wire-malformed
 */
export function* bytesValues(
  bytes: Uint8Array,
  message: WireRange,
  fieldNumber: number,
): Generator<WireRange, void, undefined> {
  const reader = new WireReader(bytes, message);
  while (reader.next()) {
    if (reader.fieldNumber !== fieldNumber) continue;
    if (reader.wireType === wireType.bytes) yield reader.value();
  }
}

/**
 * Maximum number of occurrences of one message field. Encoders write one, but decoders merge any
 * number, and tracking a two-byte occurrence takes tens of times its size in memory.
 */
export const maxPieces = 64;

/**
 * Appends the byte range of one occurrence of the field `name` to `pieces`.
 * @throws FunctionError wire-malformed when there are more than `max` occurrences
 */
export function addPiece(
  pieces: WireRange[],
  piece: WireRange,
  name: string,
  max = maxPieces,
): void {
  if (pieces.length === max) throw tooManyOccurrences(name, max);
  pieces.push(piece);
}

/**
 * Collects every occurrence of a length-delimited field in a message. `name` is for the error
 * message.
 * @throws FunctionError wire-malformed, also when there are more than {@link maxPieces}
 */
export function piecesOf(
  bytes: Uint8Array,
  message: readonly WireRange[],
  fieldNumber: number,
  name: string,
): WireRange[] {
  const pieces: WireRange[] = [];
  for (const range of message) {
    for (const piece of bytesValues(bytes, range, fieldNumber))
      addPiece(pieces, piece, name);
  }
  return pieces;
}

/** The error for a field that occurs more than `max` times. */
export function tooManyOccurrences(name: string, max: number): FunctionError {
  return new FunctionError(
    "wire-malformed",
    `the field ${name} occurs more than ${max} times in one message`,
  );
}

/** The value of an `int32` or enum field: decoders keep the lower 32 bits of the varint. */
export function int32At(bytes: Uint8Array, { start, end }: WireRange): number {
  let value = 0;
  for (let at = start; at < Math.min(end, start + 5); at++)
    value |= ((bytes[at] ?? 0) & 0x7f) << (7 * (at - start));
  return value;
}

/** The value of an `int64` field. */
export function int64At(bytes: Uint8Array, { start, end }: WireRange): bigint {
  let value = 0n;
  for (let at = end - 1; at >= start; at--)
    value = (value << 7n) | BigInt((bytes[at] ?? 0) & 0x7f);
  return BigInt.asIntN(64, value);
}

const strictUtf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/**
 * Decodes a protobuf `string`.
 * @throws FunctionError wire-malformed when it is not UTF-8
 */
export function decodeText(bytes: Uint8Array, range: WireRange): string {
  try {
    return strictUtf8.decode(bytes.subarray(range.start, range.end));
  } catch (cause) {
    const message = "not a protobuf message: a string is not UTF-8";
    throw new FunctionError("wire-malformed", message, { cause });
  }
}

/**
 * Maximum length of a key or name. V8 hashes a string of more than 16,383 characters only by its
 * length, so a Map or an object with many of them takes quadratic time.
 */
export const maxKeyChars = 16_000;

/**
 * Decodes a protobuf `string` that may become the key of a Map or an object.
 * @throws FunctionError wire-malformed, also when it is longer than {@link maxKeyChars}
 */
export function decodeKey(bytes: Uint8Array, range: WireRange): string {
  const key = decodeText(bytes, range);
  if (key.length <= maxKeyChars) return key;
  throw new FunctionError("wire-malformed", longKeyReason(key));
}

export function longKeyReason({ length }: string): string {
  return `it has a key or name of ${length} characters, expected at most ${maxKeyChars}`;
}

/** Encodes a length-delimited field into one buffer. */
export function bytesField(fieldNumber: number, value: Uint8Array): Uint8Array {
  const tag = fieldNumber * 8 + wireType.bytes;
  const headBytes = varintBytes(tag) + varintBytes(value.length);
  // `allocUnsafe` is ten times faster than a new Uint8Array, and every byte is overwritten below.
  const field = Buffer.allocUnsafe(headBytes + value.length);
  writeVarint(value.length, field, writeVarint(tag, field, 0));
  field.set(value, headBytes);
  return field;
}

/**
 * A byte sequence as a list of buffers, so that nested messages are copied only once, when the
 * buffers are concatenated.
 */
export type Chunks = readonly Uint8Array[];

/** Like {@link bytesField}, without copying the value. */
export function fieldChunks(fieldNumber: number, value: Chunks): Chunks {
  const tag = fieldNumber * 8 + wireType.bytes;
  const length = value.reduce((sum, chunk) => sum + chunk.length, 0);
  const head = new Uint8Array(varintBytes(tag) + varintBytes(length));
  writeVarint(length, head, writeVarint(tag, head, 0));
  return [head, ...value];
}

/**
 * Concatenates encoded messages or fields. Avoids `Array.prototype.flat`, which is slower than
 * copying the bytes.
 */
export function concatChunks(parts: readonly Chunks[]): Buffer {
  const chunks: Uint8Array[] = [];
  for (const part of parts) for (const chunk of part) chunks.push(chunk);
  return Buffer.concat(chunks);
}

/** Encodes a varint field. `value` must be an integer from 0 to 2^53-1. */
export function varintField(fieldNumber: number, value: number): Uint8Array {
  const tag = fieldNumber * 8 + wireType.varint;
  const field = Buffer.allocUnsafe(varintBytes(tag) + varintBytes(value));
  writeVarint(value, field, writeVarint(tag, field, 0));
  return field;
}

function varintBytes(value: number): number {
  let length = 1;
  while (value > 0x7f) {
    value = Math.floor(value / 0x80);
    length += 1;
  }
  return length;
}

/** Returns the offset after the written varint. */
function writeVarint(value: number, into: Uint8Array, at: number): number {
  while (value > 0x7f) {
    into[at++] = (value & 0x7f) | 0x80;
    value = Math.floor(value / 0x80);
  }
  into[at++] = value;
  return at;
}

function malformed(reason: string): FunctionError {
  return new FunctionError(
    "wire-malformed",
    `not a protobuf message: ${reason}`,
  );
}
