import type { JsonValue } from "@bufbuild/protobuf";

import { scanJson } from "./json-stream.js";
import { maxLevels } from "./yaml-value.js";

/** Characters that JSON allows and `readYaml` may refuse. */
const SPECIAL_CHARACTER = /[\t\x7f-\x9f]|\r(?!\n)/;

/**
 * Parses a JSON object with `JSON.parse`, which is many times as fast as the YAML parser. Returns
 * null if the text is not a JSON object, or if `readYaml` might read it differently.
 */
export function parsePlainJson(
  text: string,
): { value: JsonValue; valueCount: number } | null {
  if (!/^\s*\{/.test(text) || SPECIAL_CHARACTER.test(text)) return null;
  let value: JsonValue;
  try {
    value = JSON.parse(text) as JsonValue;
  } catch {
    return null;
  }
  const counts = { keys: 0, values: 0 };
  if (!isPlain(value, 1, counts)) return null;
  // `JSON.parse` drops duplicate keys, which leaves fewer keys than colons.
  let colons = 0;
  scanJson(text, (character) => {
    if (character === ":") colons += 1;
  });
  if (colons !== counts.keys) return null;
  return { value, valueCount: counts.keys + counts.values };
}

/** Whether a value is free of rounded numbers, `-0`, `__proto__` keys and excessive nesting. */
function isPlain(
  value: JsonValue,
  level: number,
  counts: { keys: number; values: number },
): boolean {
  counts.values += 1;
  if (typeof value === "number")
    return Math.abs(value) <= Number.MAX_SAFE_INTEGER && !Object.is(value, -0);
  if (typeof value !== "object" || value === null) return true;
  if (level > maxLevels || Object.hasOwn(value, "__proto__")) return false;
  const members = Object.values(value);
  if (!Array.isArray(value)) counts.keys += members.length;
  return members.every((member) => isPlain(member, level + 1, counts));
}
