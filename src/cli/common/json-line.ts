import type { JsonValue } from "../../admission/index.js";

/**
 * Formats a value as one line of JSON. Also escapes the control and invisible characters that
 * `JSON.stringify` keeps.
 */
export function jsonLine(value: object | JsonValue): string {
  return `${JSON.stringify(value).replace(INVISIBLE, escapeUnits)}\n`;
}

/** Like {@link jsonLine}, but indented. */
export function jsonLines(value: JsonValue): string {
  return `${JSON.stringify(value, null, 2).replace(INVISIBLE, escapeUnits)}\n`;
}

/** Excludes newlines: `JSON.stringify` has already escaped those inside strings. */
const INVISIBLE = /(?!\n)[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu;

/** Escapes each UTF-16 code unit as in JSON. */
export function escapeUnits(character: string): string {
  return character
    .split("")
    .map((unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`)
    .join("");
}
