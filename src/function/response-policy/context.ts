import type { ContextChange } from "../../admission/index.js";
import { QuickCompare } from "../protobuf/quick-compare.js";
import { sameStruct } from "../protobuf/same-struct.js";
import type { ContextEntries } from "../state/state.js";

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
