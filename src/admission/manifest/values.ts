import { joinFieldPath } from "../../util/formats/field-path.js";
import { describe, invalid, invalidAt } from "../fields.js";
import type { JsonValue } from "../../util/formats/json.js";

/** The Kubernetes length limit for credential names and keys. */
export const maxNameChars = 253;

/** Line breaks, and characters that a terminal interprets instead of displaying. */
const INVISIBLE = /[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]/u;

/**
 * Reads the string at `path`: one line of 1 to `maxChars` characters.
 * @throws AdmissionError input-invalid
 */
export function lineOf(
  value: JsonValue,
  path: string,
  maxChars: number,
): string {
  if (typeof value !== "string") {
    // YAML parses an unquoted value such as `version: 1.0` as a number or boolean.
    const hint =
      typeof value === "number" || typeof value === "boolean"
        ? ": put it in quotes"
        : "";
    throw invalidAt(path, `expected a string, got ${describe(value)}${hint}`);
  }
  if (value === "") throw invalid(`${path} is empty`);
  if (value.length > maxChars) {
    throw invalid(
      `${path} is ${String(value.length)} characters long, expected at most ${String(maxChars)}`,
    );
  }
  if (INVISIBLE.test(value)) {
    throw invalidAt(
      path,
      `expected one line without control characters, got ${describe(value)}`,
    );
  }
  return value;
}

/**
 * Returns the required field `name` of the object at `path`.
 * @throws AdmissionError input-invalid
 */
export function required(
  value: JsonValue | undefined,
  path: string,
  name: string,
): JsonValue {
  if (value !== undefined) return value;
  throw invalid(`${joinFieldPath(path, name)} is required`);
}

/**
 * Reads the list at `path`, with at most `maxItems` items; empty when absent.
 * @throws AdmissionError input-invalid
 */
export function listOf(
  value: JsonValue | undefined,
  path: string,
  maxItems: number,
): readonly JsonValue[] {
  if (value === undefined) return [];
  if (!Array.isArray(value))
    throw invalidAt(path, `expected a list, got ${describe(value)}`);
  if (value.length > maxItems) {
    throw invalidAt(
      path,
      `expected at most ${String(maxItems)} items, got ${String(value.length)}`,
    );
  }
  return value as readonly JsonValue[];
}

/**
 * Refuses duplicate strings.
 * @param pathOf returns the path of the item at an index
 * @throws AdmissionError input-invalid
 */
export function refuseDuplicates(
  texts: readonly string[],
  pathOf: (index: number) => string,
): void {
  const seen = new Map<string, number>();
  for (const [index, text] of texts.entries()) {
    const first = seen.get(text);
    if (first !== undefined) {
      throw invalidAt(
        pathOf(index),
        `${describe(text)} is in ${pathOf(first)} already`,
      );
    }
    seen.set(text, index);
  }
}
