import { quoted } from "../../common/errors.js";
import type { JsonValue } from "../../util/formats/json.js";
import { canonicalText } from "./canonical.js";
import { isMultiple } from "./decimal.js";
import { fail, numberText, valueText } from "./failure.js";
import {
  type Keyword,
  numberIn,
  textIn,
  textsIn,
  unexpectedValue,
} from "./keyword.js";
import { Budget } from "./budget.js";
import type { Check } from "./schema.js";

const typeNames = [
  "null",
  "boolean",
  "object",
  "array",
  "number",
  "integer",
  "string",
];
const maxShownValues = 8;

export const typeKeyword: Keyword = (use) => {
  const wanted = typeof use.value === "string" ? [use.value] : textsIn(use);
  if (wanted.length === 0 || wanted.some((name) => !typeNames.includes(name)))
    throw unexpectedValue(use, `one or more of ${typeNames.join(", ")}`);
  const integers = wanted.includes("integer");
  return (value, location) => {
    const got = typeName(value);
    if (wanted.includes(got)) return null;
    if (integers && Number.isInteger(value)) return null;
    return fail(location, () => `got ${got}, want ${wanted.join(" or ")}`);
  };
};

export const constKeyword: Keyword = ({ value }) => anyOfValues([value]);

export const enumKeyword: Keyword = (use) => {
  if (!Array.isArray(use.value)) throw unexpectedValue(use, "a list");
  return anyOfValues(use.value as readonly JsonValue[]);
};

export const multipleOfKeyword: Keyword = (use) => {
  const divisor = numberIn(use);
  if (divisor <= 0) throw unexpectedValue(use, "a number above 0");
  return (value, location, budget) => {
    if (typeof value !== "number") return null;
    budget.spend(20);
    if (isMultiple(value, divisor)) return null;
    const expected = `a multiple of ${numberText(divisor)}`;
    return fail(
      location,
      () => `expected ${expected}, got ${numberText(value)}`,
    );
  };
};

/**
 * Creates `minimum`, `maximum` or one of their exclusive forms.
 * @param comparison the wording in messages, such as `at least`
 */
export function limitKeyword(
  comparison: string,
  isWithin: (value: number, limit: number) => boolean,
): Keyword {
  return (use) => {
    const limit = numberIn(use);
    const expected = `${comparison} ${numberText(limit)}`;
    return (value, location) =>
      typeof value !== "number" || isWithin(value, limit)
        ? null
        : fail(
            location,
            () => `expected ${expected}, got ${numberText(value)}`,
          );
  };
}

export const patternKeyword: Keyword = (use) => {
  const pattern = use.compiler.pattern(textIn(use), use.pointer);
  return (value, location, budget) =>
    typeof value !== "string" || budget.matches(pattern, value)
      ? null
      : fail(
          location,
          () => `does not match pattern ${quoted(pattern.source)}`,
        );
};

function typeName(value: JsonValue): string {
  if (value === null) return "null";
  return Array.isArray(value) ? "array" : typeof value;
}

function anyOfValues(values: readonly JsonValue[]): Check {
  // No step limit is needed: the manifest's size limit bounds this work.
  const unlimited = new Budget(false, Infinity);
  const texts = new Set(values.map((value) => canonicalText(value, unlimited)));
  const anyNested = values.some(isNested);
  const shown = values.slice(0, maxShownValues).map(valueText);
  if (values.length > maxShownValues) shown.push("…");
  const expected =
    values.length === 1 ? shown.join() : `one of ${shown.join(", ")}`;
  return (value, location, budget) => {
    // Avoid serializing a large object only to compare it with scalars.
    const found =
      (anyNested || !isNested(value)) &&
      texts.has(canonicalText(value, budget));
    return found ? null : fail(location, () => `value must be ${expected}`);
  };
}

function isNested(value: JsonValue): boolean {
  return typeof value === "object" && value !== null;
}
