import { isJsonObject, type JsonValue } from "../../util/formats/json.js";
import { counted, fail } from "./failure.js";
import { countIn, type Keyword } from "./keyword.js";
import type { Budget } from "./budget.js";

/**
 * A quantity that `min…` and `max…` keywords limit. `count` returns null for values of another
 * type.
 */
export interface Countable {
  readonly count: (value: JsonValue, budget: Budget) => number | null;
  readonly one: string;
  readonly many: string;
}

/** One code point encoded as two UTF-16 code units. */
const SURROGATE_PAIR = /[\ud800-\udbff][\udc00-\udfff]/g;

/** `maxLength` and `minLength` count code points. */
export const characters: Countable = {
  count(value, budget) {
    if (typeof value !== "string") return null;
    budget.spendChars(value.length);
    return value.length - (value.match(SURROGATE_PAIR)?.length ?? 0);
  },
  one: "character",
  many: "characters",
};

/** `maxItems` and `minItems` */
export const items: Countable = {
  count: (value) => (Array.isArray(value) ? value.length : null),
  one: "item",
  many: "items",
};

/** `maxProperties` and `minProperties` */
export const properties: Countable = {
  count(value, budget) {
    if (!isJsonObject(value)) return null;
    const { length } = Object.keys(value);
    budget.spend(length);
    return length;
  },
  one: "property",
  many: "properties",
};

/** Creates `minLength`, `minItems` or `minProperties`. */
export function minKeyword(countable: Countable): Keyword {
  return countKeyword(countable, "at least", (count, bound) => count >= bound);
}

/** Creates `maxLength`, `maxItems` or `maxProperties`. */
export function maxKeyword(countable: Countable): Keyword {
  return countKeyword(countable, "at most", (count, bound) => count <= bound);
}

function countKeyword(
  { count, one, many }: Countable,
  comparison: string,
  isWithin: (count: number, bound: number) => boolean,
): Keyword {
  return (use) => {
    const bound = countIn(use);
    const expected = `${comparison} ${counted(bound, one, many)}`;
    return (value, location, budget) => {
      const got = count(value, budget);
      return got === null || isWithin(got, bound)
        ? null
        : fail(location, () => `expected ${expected}, got ${String(got)}`);
    };
  };
}
