import { escaped } from "../../common/errors.js";
import type { AdmissionError } from "../error.js";
import { describe, invalid } from "../fields.js";
import {
  isJsonObject,
  type JsonObject,
  type JsonValue,
} from "../../util/formats/json.js";
import type { Pattern } from "./pattern.js";
import { escapeKey } from "./location.js";
import type { Check, Schema } from "./schema.js";

/** One occurrence of a keyword in a schema that is being compiled. */
export interface KeywordUse {
  readonly value: JsonValue;
  /** JSON pointer of the value, from the root of the schema. */
  readonly pointer: string;
  /** The schema object that contains the keyword. */
  readonly siblings: JsonObject;
  readonly schemaPointer: string;
  readonly compiler: Compiler;
}

/**
 * Compiles a keyword to a check; null when there is nothing to check.
 * @throws AdmissionError input-invalid
 */
export type Keyword = (use: KeywordUse) => Check | null;

/** Compiles the subschemas, references and patterns in keyword values. */
export interface Compiler {
  /** Compiles the schema at a pointer, once. */
  schema(value: JsonValue, pointer: string): Schema;
  /**
   * Returns a getter for a `$ref` target. Call the getter only after the whole document is
   * compiled.
   */
  reference(ref: string, pointer: string): () => Schema;
  /** Compiles a regular expression, once. */
  pattern(source: string, pointer: string): Pattern;
}

/** Creates the error for an invalid schema at `pointer`. */
export function schemaError(pointer: string, problem: string): AdmissionError {
  return invalid(`config.schema${escaped(pointer, 200)}: ${problem}`);
}

/** Creates the error for a keyword value of the wrong type. */
export function unexpectedValue(
  { value, pointer }: Pick<KeywordUse, "value" | "pointer">,
  expected: string,
): AdmissionError {
  return schemaError(pointer, `expected ${expected}, got ${describe(value)}`);
}

/** @throws AdmissionError input-invalid unless the keyword's value is a number */
export function numberIn(use: KeywordUse): number {
  if (typeof use.value !== "number") throw unexpectedValue(use, "a number");
  return use.value;
}

/** @throws AdmissionError input-invalid unless the keyword's value is a non-negative integer */
export function countIn(use: KeywordUse): number {
  const { value } = use;
  if (typeof value === "number" && Number.isInteger(value) && value >= 0)
    return value;
  throw unexpectedValue(use, "a non-negative integer");
}

/** @throws AdmissionError input-invalid unless the keyword's value is a string */
export function textIn(use: KeywordUse): string {
  if (typeof use.value !== "string") throw unexpectedValue(use, "a string");
  return use.value;
}

/**
 * @throws AdmissionError input-invalid unless the keyword's value is a list of strings, possibly
 * empty
 */
export function textsIn(
  use: Pick<KeywordUse, "value" | "pointer">,
): readonly string[] {
  const { value } = use;
  if (
    Array.isArray(value) &&
    value.every((item): item is string => typeof item === "string")
  )
    return value;
  throw unexpectedValue(use, "a list of strings");
}

/**
 * Returns the entries of an object-valued keyword, each with its JSON pointer.
 * @throws AdmissionError input-invalid
 */
export function entriesIn(
  use: KeywordUse,
): readonly { name: string; value: JsonValue; pointer: string }[] {
  if (!isJsonObject(use.value)) throw unexpectedValue(use, "an object");
  return Object.entries(use.value).map(([name, value]) => ({
    name,
    value,
    pointer: `${use.pointer}/${escapeKey(name)}`,
  }));
}

/**
 * Compiles the keyword's value as a schema.
 * @throws AdmissionError input-invalid
 */
export function schemaIn({ value, pointer, compiler }: KeywordUse): Schema {
  return compiler.schema(value, pointer);
}

/**
 * Compiles the keyword's value as a non-empty list of schemas.
 * @throws AdmissionError input-invalid
 */
export function schemasIn(use: KeywordUse): readonly Schema[] {
  const { value, pointer, compiler } = use;
  if (!Array.isArray(value) || value.length === 0)
    throw unexpectedValue(use, "a list of at least one schema");
  return (value as readonly JsonValue[]).map((item, index) =>
    compiler.schema(item, `${pointer}/${String(index)}`),
  );
}

/**
 * Compiles the keyword's value as a map of schemas.
 * @throws AdmissionError input-invalid
 */
export function schemaMapIn(use: KeywordUse): ReadonlyMap<string, Schema> {
  return new Map(
    entriesIn(use).map(({ name, value, pointer }) => [
      name,
      use.compiler.schema(value, pointer),
    ]),
  );
}
