import {
  addPiece,
  bytesField,
  type Chunks,
  decodeKey,
  fieldChunks,
  WireReader,
  wireType,
  type WireRange,
} from "./wire.js";

/** Field numbers of a map entry. */
export const entryKeyNumber = 1;
export const entryValueNumber = 2;

/** An unlimited field budget. It never runs out, so all scans can share it. */
const unbounded: FieldBudget = { fields: Infinity };

/** An entry of a protobuf map with string keys. */
export interface MapEntry {
  /** The entry's last key; "" if it has none. */
  readonly key: string;
  /**
   * The byte range of each occurrence of the value. Messages merge; for scalars the last one wins.
   */
  readonly values: readonly WireRange[];
}

/**
 * Reads one map entry as protobuf decoders do. If several entries have the same key, the last one
 * replaces the others.
 * @param decode `decodeText` accepts a key of any length
 * @throws FunctionError wire-malformed, also when the key is too long or the value occurs too often
 */
export function readMapEntry(
  bytes: Uint8Array,
  entry: WireRange,
  decode = decodeKey,
): MapEntry {
  const values: WireRange[] = [];
  const reader = new WireReader(bytes, entry);
  let keyStart = 0;
  let keyEnd = 0;
  while (reader.next()) {
    if (reader.wireType !== wireType.bytes) continue;
    if (reader.fieldNumber === entryKeyNumber) {
      keyStart = reader.valueStart;
      keyEnd = reader.valueEnd;
    }
    if (reader.fieldNumber === entryValueNumber)
      addPiece(values, reader.value(), "value");
  }
  // Decode only the last key, because a hostile entry may have millions.
  const key = decode(bytes, { start: keyStart, end: keyEnd });
  return { key, values };
}

/** Encodes one entry of the map field `fieldNumber`. */
export function mapEntryChunks(
  fieldNumber: number,
  key: string,
  value: Chunks,
): Chunks {
  return fieldChunks(fieldNumber, [
    bytesField(entryKeyNumber, Buffer.from(key)),
    ...fieldChunks(entryValueNumber, value),
  ]);
}

/** The number of fields that may still be scanned. Several scans can share one budget. */
export interface FieldBudget {
  fields: number;
}

/**
 * Locates an entry's last key without decoding it. Returns an empty range if the entry has no key,
 * and undefined if `budget` runs out.
 * @throws FunctionError wire-malformed
 */
export function findEntryKey(
  bytes: Uint8Array,
  entry: WireRange,
  budget: FieldBudget,
): WireRange | undefined {
  const reader = new WireReader(bytes, entry);
  let start = 0;
  let end = 0;
  while (reader.next()) {
    if (budget.fields === 0) return undefined;
    budget.fields -= 1;
    if (reader.wireType !== wireType.bytes) continue;
    if (reader.fieldNumber !== entryKeyNumber) continue;
    start = reader.valueStart;
    end = reader.valueEnd;
  }
  return { start, end };
}

/**
 * Whether the entry's key, as {@link readMapEntry} would read it, equals the UTF-8 bytes `key`.
 * Compares bytes, so invalid UTF-8 is a mismatch and not an error.
 * @throws FunctionError wire-malformed
 */
export function entryHasKey(
  bytes: Uint8Array,
  entry: WireRange,
  key: Uint8Array,
): boolean {
  // An entry shorter than the key cannot match. This avoids parsing millions of empty entries.
  if (entry.end - entry.start < key.length) return false;
  const found = findEntryKey(bytes, entry, unbounded);
  if (found === undefined || found.end - found.start !== key.length)
    return false;
  for (const [at, byte] of key.entries())
    if (bytes[found.start + at] !== byte) return false;
  return true;
}
