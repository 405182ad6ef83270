import type { JsonValue } from "../../admission/index.js";

/** A value on one line. JSON leaves characters in texts that a terminal obeys or hides: here it does not. */
export function jsonLine(value: object | JsonValue): string {
  return `${JSON.stringify(value).replace(INVISIBLE, escapeUnits)}\n`;
}

/** The same for people, on as many lines as it takes. */
export function jsonLines(value: JsonValue): string {
  return `${JSON.stringify(value, null, 2).replace(INVISIBLE, escapeUnits)}\n`;
}

/** A line break in a text is escaped already. */
const INVISIBLE = /(?!\n)[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu;

function escapeUnits(character: string): string {
  return character
    .split("")
    .map((unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`)
    .join("");
}
