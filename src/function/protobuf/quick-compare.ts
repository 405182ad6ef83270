import { type Cursor, readVarint } from "../../util/formats/varint.js";
import { tag } from "./struct.js";
import type { WireRange } from "./wire.js";

/** The result of a byte-level comparison. `unclear` means that the values must be decoded. */
export type QuickResult = "same" | "different" | "unclear";

/** Larger objects are not compared here, because matching their keys takes quadratic time. */
const maxEntries = 64;

/** Table slots per entry: the start and end of its key and value, and the key's fingerprint. */
const entryWidth = 5;

/**
 * Compares `google.protobuf.Struct`s without decoding them, which is twenty times faster. Object
 * entries may be in any order. Any other non-standard encoding returns `unclear`.
 */
export class QuickCompare {
  /** A stack of the entries of the objects being compared, innermost last. */
  #table = new Int32Array(1024);
  #used = 0;

  /** @param ignoredKey a top-level key, in ASCII, whose entries are not compared */
  struct(
    a: Uint8Array,
    one: WireRange,
    b: Uint8Array,
    other: WireRange,
    ignoredKey?: string,
  ): QuickResult {
    this.#used = 0;
    return this.#structs(
      a,
      one.start,
      one.end,
      b,
      other.start,
      other.end,
      ignoredKey,
    );
  }

  #structs(
    a: Uint8Array,
    aStart: number,
    aEnd: number,
    b: Uint8Array,
    bStart: number,
    bEnd: number,
    ignoredKey?: string,
  ): QuickResult {
    const base = this.#used;
    const count = this.#collect(a, aStart, aEnd, ignoredKey);
    const others = this.#used;
    const otherCount =
      count === -1 ? -1 : this.#collect(b, bStart, bEnd, ignoredKey);
    const end = this.#used;
    if (otherCount === -1 || this.#repeatsKey(a, base, others))
      return "unclear";
    let result: QuickResult = count === otherCount ? "same" : "different";
    for (let i = base; i < others && result === "same"; i += entryWidth) {
      const j = this.#find(a, i, b, others, end);
      result =
        j === -1
          ? "different"
          : this.#values(
              a,
              this.#numberAt(i + 2),
              this.#numberAt(i + 3),
              b,
              this.#numberAt(j + 2),
              this.#numberAt(j + 3),
            );
    }
    this.#used = base;
    // If `b` has each of the distinct keys of `a` and no more entries, it cannot repeat one.
    return result === "different" && this.#repeatsKey(b, others, end)
      ? "unclear"
      : result;
  }

  #repeatsKey(bytes: Uint8Array, from: number, to: number): boolean {
    for (let at = from + entryWidth; at < to; at += entryWidth)
      if (this.#find(bytes, at, bytes, from, at) !== -1) return true;
    return false;
  }

  /**
   * Returns the table index of the entry of `b` with the same key as `entry` of `a`; -1 if there is
   * none.
   */
  #find(
    a: Uint8Array,
    entry: number,
    b: Uint8Array,
    from: number,
    to: number,
  ): number {
    const table = this.#table;
    const start = table[entry] ?? 0;
    const end = table[entry + 1] ?? 0;
    const fingerprint = table[entry + 4];
    for (let at = from; at < to; at += entryWidth) {
      if (table[at + 4] !== fingerprint) continue;
      if (bytesEqual(a, start, end, b, table[at] ?? 0, table[at + 1] ?? 0))
        return at;
    }
    return -1;
  }

  /**
   * Appends a Struct's entries to the table and returns their count; -1 for a non-standard encoding
   * or too many entries.
   */
  #collect(
    bytes: Uint8Array,
    start: number,
    end: number,
    ignoredKey: string | undefined,
  ): number {
    const cursor = { bytes, at: start };
    const base = this.#used;
    let scanned = 0;
    while (cursor.at < end) {
      if (++scanned > maxEntries || bytes[cursor.at++] !== tag.entry) return -1;
      const length = readLength(cursor, end);
      const entryEnd = cursor.at + length;
      if (length === -1 || bytes[cursor.at++] !== tag.key) return -1;
      const keyLength = readLength(cursor, entryEnd);
      const keyStart = cursor.at;
      cursor.at += keyLength;
      if (keyLength === -1 || cursor.at >= entryEnd) return -1;
      if (bytes[cursor.at++] !== tag.value) return -1;
      const valueLength = readLength(cursor, entryEnd);
      if (valueLength === -1 || cursor.at + valueLength !== entryEnd) return -1;
      const keyEnd = keyStart + keyLength;
      if (
        ignoredKey === undefined ||
        !equalsAscii(bytes, keyStart, keyEnd, ignoredKey)
      )
        this.#add(bytes, keyStart, keyEnd, cursor.at, entryEnd);
      cursor.at = entryEnd;
    }
    return (this.#used - base) / entryWidth;
  }

  #add(
    bytes: Uint8Array,
    keyStart: number,
    keyEnd: number,
    start: number,
    end: number,
  ): void {
    if (this.#used + entryWidth > this.#table.length) {
      const larger = new Int32Array(this.#table.length * 2);
      larger.set(this.#table);
      this.#table = larger;
    }
    const table = this.#table;
    table[this.#used] = keyStart;
    table[this.#used + 1] = keyEnd;
    table[this.#used + 2] = start;
    table[this.#used + 3] = end;
    // The fingerprint is the length and the last byte, because keys often share a prefix, such as
    // numbered keys.
    const last = keyEnd > keyStart ? (bytes[keyEnd - 1] ?? 0) : 0;
    table[this.#used + 4] = ((keyEnd - keyStart) << 8) | last;
    this.#used += entryWidth;
  }

  #numberAt(index: number): number {
    return this.#table[index] ?? 0;
  }

  #values(
    a: Uint8Array,
    aStart: number,
    aEnd: number,
    b: Uint8Array,
    bStart: number,
    bEnd: number,
  ): QuickResult {
    if (bytesEqual(a, aStart, aEnd, b, bStart, bEnd)) return "same";
    const kind = a[aStart];
    const one = { bytes: a, at: aStart + 1 };
    const other = { bytes: b, at: bStart + 1 };
    if (!hasStandardEncoding(one, aEnd) || !hasStandardEncoding(other, bEnd))
      return "unclear";
    if (kind !== b[bStart]) return "different";
    switch (kind) {
      case tag.struct:
        return this.#structs(a, one.at, aEnd, b, other.at, bEnd);
      case tag.list:
        return this.#lists(one, aEnd, other, bEnd);
      case undefined:
      default:
        return "different";
    }
  }

  #lists(
    one: Cursor,
    oneEnd: number,
    other: Cursor,
    otherEnd: number,
  ): QuickResult {
    while (one.at < oneEnd && other.at < otherEnd) {
      if (one.bytes[one.at++] !== tag.entry) return "unclear";
      if (other.bytes[other.at++] !== tag.entry) return "unclear";
      const length = readLength(one, oneEnd);
      const otherLength = readLength(other, otherEnd);
      if (length === -1 || otherLength === -1) return "unclear";
      const [start, otherStart] = [one.at, other.at];
      one.at += length;
      other.at += otherLength;
      const result = this.#values(
        one.bytes,
        start,
        one.at,
        other.bytes,
        otherStart,
        other.at,
      );
      if (result !== "same") return result;
    }
    const rest = one.at < oneEnd ? one : other;
    if (rest.at === (rest === one ? oneEnd : otherEnd)) return "same";
    return rest.bytes[rest.at] === tag.entry ? "different" : "unclear";
  }
}

/**
 * Whether a Value has exactly one field in the standard encoding. Advances the cursor from after
 * the tag to the content.
 */
function hasStandardEncoding(value: Cursor, end: number): boolean {
  const { bytes, at } = value;
  switch (bytes[at - 1]) {
    case tag.null:
      return at + 1 === end && bytes[at] === 0;
    case tag.bool:
      return at + 1 === end && (bytes[at] === 0 || bytes[at] === 1);
    case tag.number:
      return at + 8 === end;
    case tag.string:
    case tag.struct:
    case tag.list: {
      const length = readLength(value, end);
      return length !== -1 && value.at + length === end;
    }
    case undefined:
    default:
      return false;
  }
}

/** Whether a range holds exactly this text. False if the text is not ASCII. */
export function equalsAscii(
  bytes: Uint8Array,
  start: number,
  end: number,
  text: string,
): boolean {
  if (text.length !== end - start) return false;
  for (let at = text.length - 1; at >= 0; at--) {
    const code = text.charCodeAt(at);
    if (code >= 0x80 || code !== bytes[start + at]) return false;
  }
  return true;
}

/** Reads a length prefix; -1 if it is invalid or extends past `end`. */
export function readLength(cursor: Cursor, end: number): number {
  const length = readVarint(cursor, end);
  return length >= 0 && length <= end - cursor.at ? length : -1;
}

/**
 * Longer ranges use the native `Buffer.compare`, whose call overhead only pays off above this size.
 */
const shortBytes = 48;

/** Whether two ranges have the same bytes. */
export function bytesEqual(
  a: Uint8Array,
  aStart: number,
  aEnd: number,
  b: Uint8Array,
  bStart: number,
  bEnd: number,
): boolean {
  const length = aEnd - aStart;
  if (bEnd - bStart !== length) return false;
  const head = length > shortBytes ? shortBytes : length;
  for (let at = 0; at < head; at++)
    if (a[aStart + at] !== b[bStart + at]) return false;
  if (head === length) return true;
  return (
    Buffer.compare(a.subarray(aStart, aEnd), b.subarray(bStart, bEnd)) === 0
  );
}
