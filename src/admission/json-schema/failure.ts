import { quoted } from "../../common/errors.js";
import type { JsonValue } from "../../util/formats/json.js";
import { pointerText, type InstanceLocation } from "./location.js";

/** A validation failure. */
export interface Failure {
  readonly at: InstanceLocation;
  /**
   * Builds the message lazily, because most failures belong to one of several alternatives and are
   * never shown.
   */
  readonly text: () => string;
}

const maxChars = 300;
const maxValueChars = 40;

export function fail(at: InstanceLocation, text: () => string): Failure {
  return { at, text };
}

/** Formats a failure as `<pointer>: <message>`, on one line of at most 300 characters. */
export function failureText({ at, text }: Failure): string {
  const line = `${pointerText(at)}: ${text()}`;
  if (line.length <= maxChars) return line;
  // Do not split a surrogate pair.
  return `${line.slice(0, maxChars - 1).replace(/[\ud800-\udbff]$/u, "")}…`;
}

/**
 * Returns the first of the most deeply nested failures: the alternative that came closest to
 * matching.
 */
export function deepest(failures: readonly Failure[]): Failure | undefined {
  let found = failures[0];
  for (const failure of failures)
    if (found !== undefined && failure.at.depth > found.at.depth)
      found = failure;
  return found;
}

/** Formats a value for an error message. */
export function valueText(value: JsonValue): string {
  if (typeof value === "string") return quoted(value, maxValueChars);
  if (typeof value === "number") return numberText(value);
  if (value === null || typeof value === "boolean") return String(value);
  return Array.isArray(value) ? "a list" : "an object";
}

/**
 * Formats a number. Large integers show their exact digits, where JavaScript would pad with zeros.
 */
export function numberText(value: number): string {
  return Number.isInteger(value) && Math.abs(value) < 1e21
    ? String(BigInt(value))
    : String(value);
}

/** Formats a count with its noun: `1 item`, `2 items`. */
export function counted(count: number, one: string, many: string): string {
  return `${numberText(count)} ${count === 1 ? one : many}`;
}
