import type { JsonValue } from "../../util/formats/json.js";
import { canonicalText } from "./canonical.js";
import { counted, fail } from "./failure.js";
import {
  countIn,
  type Keyword,
  type KeywordUse,
  schemaError,
  schemaIn,
  schemasIn,
  unexpectedValue,
} from "./keyword.js";
import { childLocation } from "./location.js";
import { type Check, evaluate, type Evaluated, type Schema } from "./schema.js";

export const prefixItemsKeyword: Keyword = (use) => {
  const schemas = schemasIn(use);
  return checkItems((index) => schemas[index]);
};

/** `items` applies to the items after `prefixItems`. */
export const itemsKeyword: Keyword = (use) => {
  const schema = schemaIn(use);
  const { prefixItems } = use.siblings;
  const first = Array.isArray(prefixItems) ? prefixItems.length : 0;
  return checkItems((index) => (index < first ? undefined : schema));
};

/** `items` before 2020-12, where a list of schemas means the same as `prefixItems`. */
export const itemsOrTupleKeyword: Keyword = (use) =>
  Array.isArray(use.value) ? prefixItemsKeyword(use) : itemsKeyword(use);

/** `additionalItems` before 2020-12 applies to the items after a list of `items`. */
export const additionalItemsKeyword: Keyword = (use) => {
  const schema = schemaIn(use);
  const { items } = use.siblings;
  if (!Array.isArray(items)) return null;
  return checkItems((index) => (index < items.length ? undefined : schema));
};

/**
 * `additionalItems` in 2020-12 has no effect. Next to `prefixItems` it is refused, because the
 * author expects it to apply.
 */
export const obsoleteAdditionalItemsKeyword: Keyword = (use) => {
  if (use.siblings["prefixItems"] === undefined) return null;
  throw schemaError(use.pointer, "use items beside prefixItems");
};

/** `contains`, with `minContains` and `maxContains`. */
export const containsKeyword: Keyword = (use) => {
  const schema = schemaIn(use);
  const least = siblingCount(use, "minContains") ?? 1;
  const most = siblingCount(use, "maxContains") ?? Infinity;
  return (value, location, budget, evaluated) => {
    if (!Array.isArray(value)) return null;
    let got = 0;
    const mark = budget.mark();
    for (const [index, item] of (value as readonly JsonValue[]).entries()) {
      const at = childLocation(location, index);
      if (evaluate(schema, item, at, budget, null) !== null) continue;
      got += 1;
      evaluated?.add(index);
    }
    budget.rollback(mark);
    if (got >= least && got <= most) return null;
    const bound =
      got < least
        ? `at least ${counted(least, "item", "items")}`
        : `at most ${counted(most, "item", "items")}`;
    return fail(
      location,
      () => `expected ${bound} matching contains, got ${String(got)}`,
    );
  };
};

/** `contains` before 2020-12, which does not mark items as evaluated for `unevaluatedItems`. */
export const legacyContainsKeyword: Keyword = (use) => {
  const check = containsKeyword(use);
  return (
    check && ((value, location, budget) => check(value, location, budget, null))
  );
};

/** `minContains` or `maxContains`. This keyword only validates the count; `contains` applies it. */
export const containsCountKeyword: Keyword = (use) => {
  countIn(use);
  return null;
};

export const uniqueItemsKeyword: Keyword = (use) => {
  if (typeof use.value !== "boolean")
    throw unexpectedValue(use, "true or false");
  if (!use.value) return null;
  return (value, location, budget) => {
    if (!Array.isArray(value)) return null;
    const seen = new Map<string, number>();
    for (const [index, item] of (value as readonly JsonValue[]).entries()) {
      const text = canonicalText(item, budget);
      const first = seen.get(text);
      if (first !== undefined) {
        const pair = `${String(first)} and ${String(index)}`;
        return fail(location, () => `items ${pair} are equal`);
      }
      seen.set(text, index);
    }
    return null;
  };
};

/** `unevaluatedItems` applies to the items that no other keyword evaluated. */
export const unevaluatedItemsKeyword: Keyword = (use) => {
  const schema = schemaIn(use);
  return checkItems((index, evaluated) =>
    evaluated?.has(index) === true ? undefined : schema,
  );
};

/** Validates each list item against the schema for its index, if there is one. */
function checkItems(
  schemaAt: (index: number, evaluated: Evaluated) => Schema | undefined,
): Check {
  return (value, location, budget, evaluated) => {
    if (!Array.isArray(value)) return null;
    for (const [index, item] of (value as readonly JsonValue[]).entries()) {
      budget.spend(1);
      const schema = schemaAt(index, evaluated);
      if (schema === undefined) continue;
      const at = childLocation(location, index);
      const failure = evaluate(schema, item, at, budget, null);
      if (failure !== null) return failure;
      evaluated?.add(index);
    }
    return null;
  };
}

function siblingCount(
  { siblings, schemaPointer, compiler }: KeywordUse,
  name: string,
): number | undefined {
  const value = siblings[name];
  if (value === undefined) return undefined;
  const pointer = `${schemaPointer}/${name}`;
  return countIn({ value, pointer, siblings, schemaPointer, compiler });
}
