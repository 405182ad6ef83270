import type { ContextChange } from "../../admission/index.js";
import { readMapEntry } from "../protobuf/map-entry.js";
import { structFieldsNumber } from "../protobuf/struct.js";
import { tooManyOccurrences, WireReader, wireType } from "../protobuf/wire.js";
import { QuickCompare } from "./quick-compare.js";
import { type Part, sameStruct } from "./same-struct.js";

/** The entries of a pipeline context by key. Each is a Struct with only that key. */
export type ContextEntries = ReadonlyMap<string, Part>;

/** @throws FunctionError wire-malformed, also when there are more than `maxKeys` */
export function readContext(
  { bytes, pieces }: Part,
  maxKeys = Infinity,
): ContextEntries {
  const entries = new Map<string, Part>();
  let count = 0;
  for (const piece of pieces) {
    const reader = new WireReader(bytes, piece);
    while (reader.next()) {
      if (reader.fieldNumber !== structFieldsNumber) continue;
      if (reader.wireType !== wireType.bytes) continue;
      if (++count > maxKeys)
        throw tooManyOccurrences("context.fields", maxKeys);
      const { key } = readMapEntry(bytes, reader.value());
      const { start, end } = reader;
      entries.set(key, { bytes, pieces: [{ start, end }] });
    }
  }
  return entries;
}

/**
 * The context keys that differ, sorted. A response replaces the whole context, so an omitted key is
 * removed.
 */
export function contextChanges(
  before: ContextEntries,
  after: ContextEntries,
): ContextChange[] {
  const quick = new QuickCompare();
  const keys = new Set([...before.keys(), ...after.keys()]);
  return [...keys].sort().flatMap((key): ContextChange[] => {
    const [old, now] = [before.get(key), after.get(key)];
    if (old === undefined) return [{ key, change: "add" }];
    if (now === undefined) return [{ key, change: "remove" }];
    return sameStruct(old, now, quick) ? [] : [{ key, change: "modify" }];
  });
}
