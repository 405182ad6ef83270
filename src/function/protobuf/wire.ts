/**
 * Reading a request and a response where they lie, without decoding them: this file the fields of any
 * message, the others maps, Structs and Values.
 */
import {
  type Cursor,
  readVarint,
  VARINT_TRUNCATED,
} from "../../util/varint.js";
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

/** A part of some bytes, end exclusive. */
export interface WireRange {
  readonly start: number;
  readonly end: number;
}

/**
 * Steps through the fields of one message without looking into them: `while (reader.next()) …`.
 *
 * Groups are skipped, however deep, without recursion. What decoders read differently is refused,
 * so that no field is one thing here and another in a guest.
 */
export class WireReader {
  /** The current field. */
  fieldNumber = 0;
  /** One of {@link wireType}, never `endGroup`. */
  wireType = 0;
  /** Where the field's tag starts. */
  start = 0;
  /** Where the next field starts. */
  end = 0;
  /** What is between tag (and length) and end; of a group, what is between its two tags. */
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
   * Moves to the next field; false when there is none.
   * @throws FunctionError wire-malformed
   */
  next(): boolean {
    if (this.#cursor.at >= this.#limit) return false;
    this.start = this.#cursor.at;
    this.#readTag();
    const { fieldNumber, wireType: type } = this;
    switch (type) {
      case wireType.endGroup:
        throw malformed("a group ends that did not start");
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
    // Some decoders drop the upper half of a longer tag and would see another field.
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
      throw malformed("a field is cut off");
    this.valueStart = this.#cursor.at;
    this.#cursor.at += count;
  }

  /** Returns where the tag that ends the group starts. */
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
          throw malformed("a group ends as another one");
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
        ? "a varint is cut off"
        : "a varint exceeds 64 bits",
    );
  }
}

/**
 * The values of one field of wire type `bytes`, in order. Decoders skip what has the field's number
 * and another wire type.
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
 * Pieces that one message may come in. Decoders merge any number, encoders write one; and each that
 * is kept takes tens of times the two bytes it may have on the wire.
 */
export const maxPieces = 64;

/**
 * Adds one more piece of the field `name` to those that have been found.
 * @throws FunctionError wire-malformed when there are more than `max`
 */
export function addPiece(
  pieces: WireRange[],
  piece: WireRange,
  name: string,
  max = maxPieces,
): void {
  if (pieces.length === max) throw tooMany(name, max);
  pieces.push(piece);
}

/**
 * All values of the bytes field `name` in the pieces of one message.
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

/** The refusal of a field that is there more often than anybody means. */
export function tooMany(name: string, max: number): FunctionError {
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

/** A field of wire type `bytes` on the wire, as one piece. */
export function bytesField(fieldNumber: number, value: Uint8Array): Uint8Array {
  const tag = fieldNumber * 8 + wireType.bytes;
  const headBytes = varintBytes(tag) + varintBytes(value.length);
  // Each byte is set below; and a Uint8Array of its own would take ten times as long.
  const field = Buffer.allocUnsafe(headBytes + value.length);
  writeVarint(value.length, field, writeVarint(tag, field, 0));
  field.set(value, headBytes);
  return field;
}

/** Bytes in several parts, so that nested messages are copied only once, at the end. */
export type Chunks = readonly Uint8Array[];

/** As {@link bytesField}, without copying the value. */
export function fieldChunks(fieldNumber: number, value: Chunks): Chunks {
  const tag = fieldNumber * 8 + wireType.bytes;
  const length = value.reduce((sum, chunk) => sum + chunk.length, 0);
  const head = new Uint8Array(varintBytes(tag) + varintBytes(length));
  writeVarint(length, head, writeVarint(tag, head, 0));
  return [head, ...value];
}

/** Joins messages or fields. `Array.prototype.flat` would take longer than the copy. */
export function concatChunks(parts: readonly Chunks[]): Buffer {
  const chunks: Uint8Array[] = [];
  for (const part of parts) for (const chunk of part) chunks.push(chunk);
  return Buffer.concat(chunks);
}

/** A field of wire type `varint` on the wire; `value` is whole, 0 to 2^53-1. */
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

/** Returns where the next byte belongs. */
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
