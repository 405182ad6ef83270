import type { PathSegment } from "../../admission/index.js";
import { entryHasKey, readMapEntry } from "./map-entry.js";
import { listValuesNumber, structFieldsNumber } from "./struct.js";
import { contentOf, type ValueContent } from "./value-content.js";
import { bytesValues, WireReader, wireType, type WireRange } from "./wire.js";

/** The result of looking up a path in a Struct. */
export type ValueLookup =
  /** `pieces` are the byte ranges of a `google.protobuf.Value`, which decoders merge. */
  | { readonly kind: "found"; readonly pieces: readonly WireRange[] }
  /** `at` is the index of the first path segment that does not exist. */
  | { readonly kind: "missing"; readonly at: number };

/**
 * Finds the value at a non-empty `path` in the `google.protobuf.Struct` formed by the byte ranges
 * `struct`. Follows protobuf decoding rules, and skips all fields outside the path, regardless of
 * their size or depth.
 * @throws FunctionError wire-malformed
 */
export function findValue(
  bytes: Uint8Array,
  struct: readonly WireRange[],
  path: readonly PathSegment[],
): ValueLookup {
  let container: ValueContent = { kind: "struct", pieces: struct };
  let pieces: readonly WireRange[] = [];
  for (const [at, segment] of path.entries()) {
    if (at > 0) container = contentOf(bytes, pieces);
    const value = child(bytes, container, segment);
    if (value === undefined) return { kind: "missing", at };
    pieces = value;
  }
  return { kind: "found", pieces };
}

function child(
  bytes: Uint8Array,
  container: ValueContent,
  segment: PathSegment,
): readonly WireRange[] | undefined {
  if (container.kind === "struct" && typeof segment === "string")
    return entryAt(bytes, container.pieces, segment);
  if (container.kind === "list" && typeof segment === "number")
    return elementAt(bytes, container.pieces, segment);
  return undefined;
}

/**
 * Finds the value of a key. If several entries have the key, the last one wins without merging.
 * Keys are compared as bytes, because decoding them would dominate the cost for a large object.
 * Invalid UTF-8 in other keys and in skipped values is therefore not detected.
 */
function entryAt(
  bytes: Uint8Array,
  struct: readonly WireRange[],
  wanted: string,
): readonly WireRange[] | undefined {
  // A lone surrogate encodes as U+FFFD, and would wrongly match a key with that character.
  if (!wanted.isWellFormed()) return undefined;
  const key = Buffer.from(wanted);
  let found: WireRange | undefined;
  for (const piece of struct) {
    const reader = new WireReader(bytes, piece);
    while (reader.next()) {
      if (reader.fieldNumber !== structFieldsNumber) continue;
      if (reader.wireType !== wireType.bytes) continue;
      if (entryHasKey(bytes, reader.value(), key)) found = reader.value();
    }
  }
  return found && readMapEntry(bytes, found).values;
}

function elementAt(
  bytes: Uint8Array,
  list: readonly WireRange[],
  index: number,
): readonly WireRange[] | undefined {
  let at = 0;
  for (const piece of list) {
    for (const element of bytesValues(bytes, piece, listValuesNumber)) {
      if (at === index) return [element];
      at += 1;
    }
  }
  return undefined;
}
