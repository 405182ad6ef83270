import {
  isJsonObject,
  type JsonObject,
  type JsonValue,
} from "../../util/formats/json.js";
import type { Budget } from "./budget.js";

/**
 * Serializes a value so that equal values produce the same string, regardless of key order.
 * @throws WorkExceeded
 */
export function canonicalText(value: JsonValue, budget: Budget): string {
  if (value === null || typeof value !== "object") {
    const text = JSON.stringify(value);
    budget.spendChars(text.length);
    return text;
  }
  budget.enter();
  const text = isJsonObject(value)
    ? `{${fieldNames(value, budget)
        .map((name) => fieldText(value, name, budget))
        .join()}}`
    : `[${value.map((item) => canonicalText(item, budget)).join()}]`;
  budget.leave();
  budget.spendChars(text.length);
  return text;
}

/**
 * Returns an object's keys, sorted. A protobuf Struct arrives in random order, but the same config
 * must always produce the same error.
 * @throws WorkExceeded
 */
export function fieldNames(
  value: JsonObject,
  budget: Budget,
): readonly string[] {
  const names = Object.keys(value);
  // Charge for the sort, which compares long names character by character.
  budget.spend(names.length * 4);
  budget.spendChars(names.reduce((chars, { length }) => chars + length, 0));
  return names.sort();
}

function fieldText(object: JsonObject, name: string, budget: Budget): string {
  const value = object[name] ?? null;
  return `${JSON.stringify(name)}:${canonicalText(value, budget)}`;
}
