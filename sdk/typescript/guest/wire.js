/**
 * The parts of the protobuf wire format that run once per resource. A general-purpose reader and writer make
 * several times as many calls, which dominate the cost in an interpreter.
 */
import { BinaryReader, WireType } from "@bufbuild/protobuf/wire";

const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const encoder = new TextEncoder();

/** The longest tag and length that `Writer.header` writes. */
const MAX_HEADER_BYTES = 6;

/**
 * @param {number} field below 16, so that the tag is one byte
 * @param {WireType} type
 * @returns {number}
 */
export function tagOf(field, type = WireType.LengthDelimited) {
  return (field << 3) | type;
}

/** Reads a message and those nested in it. `end` is always the end of the innermost one. */
export class Reader {
  /** @param {Uint8Array} bytes */
  constructor(bytes) {
    this.bytes = bytes;
    this.buffer = bytes.buffer;
    this.offset = bytes.byteOffset;
    this.position = 0;
  }

  /** @returns {number} a tag or a length */
  varint() {
    const { bytes } = this;
    let value = bytes[this.position++] ?? 0x80;
    if (value < 0x80) return value;
    value -= 0x80;
    for (let scale = 0x80; scale <= 0x10000000; scale *= 0x80) {
      const byte = bytes[this.position++] ?? 0x80;
      if (byte < 0x80) return value + byte * scale;
      value += (byte - 0x80) * scale;
    }
    throw malformed();
  }

  /**
   * Reads the length of a field.
   *
   * @param {number} end
   * @returns {number} the field's end
   */
  enter(end) {
    const fieldEnd = this.varint() + this.position;
    if (fieldEnd > end) throw malformed();
    return fieldEnd;
  }

  /**
   * @param {number} end
   * @returns {Uint8Array} the content of a length-delimited field, not copied
   */
  content(end) {
    const length = this.varint();
    const start = this.position;
    if ((this.position += length) > end) throw malformed();
    return new Uint8Array(this.buffer, this.offset + start, length);
  }

  /**
   * @param {number} end
   * @returns {string}
   */
  string(end) {
    return decoder.decode(this.content(end));
  }

  /**
   * @param {number} start the position of a field's tag
   * @param {number} end
   * @returns {Uint8Array} the whole field, of any wire type, including its tag
   */
  field(start, end) {
    const reader = new BinaryReader(this.bytes.subarray(start, end));
    const [number, type] = reader.tag();
    reader.skip(type, number);
    this.position = start + reader.pos;
    return this.bytes.subarray(start, this.position);
  }
}

/** Writes a message from its end to its start, so that each field's length is known before its header is written. */
export class Writer {
  bytes = new Uint8Array(1 << 14);
  /** The number of bytes written. */
  size = 0;

  /**
   * @param {Uint8Array} chunk
   * @returns {void}
   */
  raw(chunk) {
    const size = this.size + chunk.length;
    if (size > this.bytes.length) this.#grow(size);
    this.bytes.set(chunk, this.bytes.length - size);
    this.size = size;
  }

  /**
   * Makes a length-delimited field of everything written since `size` was `mark`.
   *
   * @param {number} tag
   * @param {number} mark
   * @returns {void}
   */
  header(tag, mark) {
    let length = this.size - mark;
    const limit = this.size + MAX_HEADER_BYTES;
    if (limit > this.bytes.length) this.#grow(limit);
    const { bytes } = this;
    this.size += 2;
    for (let rest = length >>> 7; rest > 0; rest >>>= 7) this.size++;
    let at = bytes.length - this.size;
    bytes[at++] = tag;
    for (; length > 0x7f; length >>>= 7) bytes[at++] = length | 0x80;
    bytes[at] = length;
  }

  /**
   * @param {number} tag
   * @param {Uint8Array} content
   * @returns {void}
   */
  field(tag, content) {
    const mark = this.size;
    this.raw(content);
    this.header(tag, mark);
  }

  /**
   * @param {number} tag
   * @param {string} text
   * @returns {void}
   */
  string(tag, text) {
    this.field(tag, encoder.encode(text));
  }

  /** @returns {Uint8Array} */
  finish() {
    return this.bytes.subarray(this.bytes.length - this.size);
  }

  /**
   * @param {number} size
   * @returns {void}
   */
  #grow(size) {
    const written = this.finish();
    this.bytes = new Uint8Array(size * 2);
    this.bytes.set(written, this.bytes.length - this.size);
  }
}

/**
 * Concatenating serialized messages merges them.
 *
 * @param {Uint8Array | undefined} first
 * @param {Uint8Array} second
 * @returns {Uint8Array}
 */
export function concat(first, second) {
  if (first === undefined) return second;
  const both = new Uint8Array(first.length + second.length);
  both.set(first);
  both.set(second, first.length);
  return both;
}

/** @returns {Error} */
function malformed() {
  return new RangeError(
    "invalid protobuf: a field extends beyond the end of its message",
  );
}
