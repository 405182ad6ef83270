import { isDeepStrictEqual } from "node:util";

import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { unlessInvalid } from "../error.js";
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
  const actual = JSON.stringify(
    unlessInvalid(() => readYaml(edited, "").map(({ value }) => value)),
  );
  return isDeepStrictEqual(JSON.parse(expected), JSON.parse(actual));
}
