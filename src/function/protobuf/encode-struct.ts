import type { JsonObject, JsonValue } from "../../util/formats/json.js";
import { tag } from "./struct.js";

/**
 * Encodes a `google.protobuf.Struct`, in time proportional to its size. The generated encoder would
 * drop the key `__proto__`, and takes several times as long.
 */
export function encodeStruct(object: JsonObject): Uint8Array {
  const writer = new BackwardWriter();
  writeStruct(writer, object);
  return writer.finish();
}

function writeStruct(writer: BackwardWriter, object: JsonObject): void {
  for (const [key, value] of Object.entries(object).reverse()) {
    const entryEnd = writer.length;
    writeValue(writer, value);
    writer.header(tag.value, entryEnd);
    writer.string(tag.key, key);
    writer.header(tag.entry, entryEnd);
  }
}

function writeValue(writer: BackwardWriter, value: JsonValue): void {
  const end = writer.length;
  if (value === null) writer.bytes(tag.null, 0);
  else if (typeof value === "boolean") writer.bytes(tag.bool, Number(value));
  else if (typeof value === "number") writer.double(tag.number, value);
  else if (typeof value === "string") writer.string(tag.string, value);
  else if (Array.isArray(value)) {
    for (const item of (value as readonly JsonValue[]).toReversed()) {
      const itemEnd = writer.length;
      writeValue(writer, item);
      writer.header(tag.entry, itemEnd);
    }
    writer.header(tag.list, end);
  } else {
    writeStruct(writer, value as JsonObject);
    writer.header(tag.struct, end);
  }
}

/** Writes from the end, so that a message's length is known when its header is written. */
class BackwardWriter {
  length = 0;
  #buffer = Buffer.allocUnsafe(1024);

  bytes(...values: number[]): void {
    const at = this.#reserve(values.length);
    this.#buffer.set(values, at);
  }

  double(fieldTag: number, value: number): void {
    const at = this.#reserve(8);
    this.#buffer.writeDoubleLE(value, at);
    this.bytes(fieldTag);
  }

  string(fieldTag: number, text: string): void {
    const end = this.length;
    const at = this.#reserve(Buffer.byteLength(text));
    this.#buffer.write(text, at);
    this.header(fieldTag, end);
  }

  /**
   * Writes a field's tag and length. The field's content is everything written since `length` was
   * `end`.
   */
  header(fieldTag: number, end: number): void {
    const header = [fieldTag];
    let size = this.length - end;
    for (; size > 0x7f; size >>>= 7) header.push((size & 0x7f) | 0x80);
    this.bytes(...header, size);
  }

  finish(): Uint8Array {
    return this.#buffer.subarray(this.#buffer.length - this.length);
  }

  /** Reserves `count` bytes before the existing content, and returns their offset. */
  #reserve(count: number): number {
    const needed = this.length + count;
    if (needed > this.#buffer.length) {
      const larger = Buffer.allocUnsafe(needed * 2);
      larger.set(this.finish(), larger.length - this.length);
      this.#buffer = larger;
    }
    this.length = needed;
    return this.#buffer.length - needed;
  }
}
