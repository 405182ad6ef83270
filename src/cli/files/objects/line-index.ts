import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { isJsonObject } from "../../../util/formats/json.js";
import type { OnObjectSource, ObjectSource } from "../yaml/yaml.js";

/** Maps the fields of parsed objects to their line numbers. */
export interface LineIndex {
  /** Pass this callback to `readYaml`. */
  readonly onObject: OnObjectSource;
  /**
   * Returns the one-based line of the field at `path`, or of its deepest existing parent. Returns
   * null if the object is not indexed.
   */
  lineOf(object: JsonObject, path: readonly string[]): number | null;
}

/** Creates a line index. An entry lives as long as its object. */
export function createLineIndex(): LineIndex {
  // The syntax tree is not kept, because it takes many times the memory of the values.
  const objects = new WeakMap<JsonObject, IndexEntry>();

  function lineOfField(object: JsonObject, name: string): number | null {
    const entry = objects.get(object);
    if (entry === undefined) return null;
    const { keys, lineOf } = entry;
    if (Object.hasOwn(keys, name)) return lineOf(keys[name] ?? 0);
    const source = entry.merged.findLast((each) => Object.hasOwn(each, name));
    return source === undefined ? null : lineOfField(source, name);
  }

  return {
    onObject(object, { map, keys, merged, lineOf }) {
      objects.set(object, { start: map.range[0], keys, merged, lineOf });
    },

    lineOf(object, path) {
      const entry = objects.get(object);
      let line = entry === undefined ? null : entry.lineOf(entry.start);
      let value: JsonValue | undefined = object;
      for (const name of path) {
        if (!isJsonObject(value)) break;
        line = lineOfField(value, name) ?? line;
        value = Object.hasOwn(value, name) ? value[name] : undefined;
      }
      return line;
    },
  };
}

interface IndexEntry extends Pick<ObjectSource, "keys" | "lineOf" | "merged"> {
  /** Offset of the object. */
  readonly start: number;
}
