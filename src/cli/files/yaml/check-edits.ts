import { isDeepStrictEqual } from "node:util";

import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { FileError } from "../error.js";
import { readYaml } from "./yaml.js";

/**
 * Whether an edited text parses to the original documents with only the intended changes. An alias
 * or a merge key can spread an edit.
 * @param changes the new value of each object that was edited
 */
export function hasOnlyChanges(
  edited: string,
  documents: readonly JsonValue[],
  changes: ReadonlyMap<unknown, JsonObject>,
): boolean {
  const expected = JSON.stringify(
    documents,
    (_, value: unknown) => changes.get(value) ?? value,
  );
  return isDeepStrictEqual(JSON.parse(expected), JSON.parse(jsonOf(edited)));
}

function jsonOf(text: string): string {
  try {
    return JSON.stringify(readYaml(text, "").map(({ value }) => value));
  } catch (thrown) {
    if (thrown instanceof FileError) return "null";
    throw thrown;
  }
}
