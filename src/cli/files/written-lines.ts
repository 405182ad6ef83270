import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { isJsonObject } from "../../util/json.js";
import type { OnWrittenObject, WrittenObject } from "./yaml.js";

/** Remembers in which lines of their files the fields of objects are. */
export interface WrittenLines {
  /** To be told of all objects, as `readYaml` makes them. */
  readonly onObject: OnWrittenObject;
  /**
   * The line, from 1, of the field that `path` leads to from an object, or of the last field on the way that
   * is there; null = it was not told of the object.
   */
  lineOf(object: JsonObject, path: readonly string[]): number | null;
}

/** Lines of objects for as long as somebody has these. */
export function rememberLines(): WrittenLines {
  // Of the tree nothing is kept: it takes many times the room of the values.
  const objects = new WeakMap<JsonObject, Written>();

  function lineOfField(object: JsonObject, name: string): number | null {
    const written = objects.get(object);
    if (written === undefined) return null;
    const { keys, lineOf } = written;
    if (Object.hasOwn(keys, name)) return lineOf(keys[name] ?? 0);
    const source = written.merged.findLast((each) => Object.hasOwn(each, name));
    return source === undefined ? null : lineOfField(source, name);
  }

  return {
    onObject(object, { map, keys, merged, lineOf }) {
      objects.set(object, { start: map.range[0], keys, merged, lineOf });
    },

    lineOf(object, path) {
      const written = objects.get(object);
      let line = written === undefined ? null : written.lineOf(written.start);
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

interface Written extends Pick<WrittenObject, "keys" | "lineOf" | "merged"> {
  /** Offset of the object. */
  readonly start: number;
}
