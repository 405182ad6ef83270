/** Unsigned LEB128, the integer encoding of both protobuf and WebAssembly. */

/** A read position in a buffer. */
export interface Cursor {
  readonly bytes: Uint8Array;
  at: number;
}

/** {@link readVarint} reached `end` before the last byte. */
export const VARINT_TRUNCATED = -1;
/** {@link readVarint} found a value of more than 64 bits, or more than 10 bytes. */
export const VARINT_OVERFLOW = -2;

/**
 * Reads a varint and advances the cursor. Values above 2^53 are rounded, but never to less than 2^53.
 * Errors are negative return values, because each caller has its own error type.
 */
export function readVarint(cursor: Cursor, end: number): number {
  // Fast path: tags and lengths fit in 28 bits, so 32-bit integer arithmetic is enough.
  const { bytes } = cursor;
  let value = 0;
  for (let at = cursor.at, shift = 0; shift < 28 && at < end; shift += 7) {
    const byte = bytes[at++] ?? 0x80;
    value |= (byte & 0x7f) << shift;
    if (byte < 0x80) {
      cursor.at = at;
      return value;
    }
  }
  return readLongVarint(cursor, end);
}

function readLongVarint(cursor: Cursor, end: number): number {
  let value = 0;
  for (let length = 1, scale = 1; ; length++, scale *= 0x80) {
    const byte = cursor.at < end ? cursor.bytes[cursor.at] : undefined;
    if (byte === undefined) return VARINT_TRUNCATED;
    cursor.at++;
    if (length === 10 && byte > 1) return VARINT_OVERFLOW;
    value += (byte & 0x7f) * scale;
    if (byte < 0x80) return value;
  }
}

/** Encodes an integer from 0 to 2^53-1. */
export function encodeVarint(value: number): number[] {
  const bytes: number[] = [];
  for (; value > 0x7f; value = Math.floor(value / 0x80))
    bytes.push((value & 0x7f) | 0x80);
  bytes.push(value);
  return bytes;
}
