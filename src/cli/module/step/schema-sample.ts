import type { JsonValue } from "../../../admission/index.js";
import {
  type FlatSchema,
  type Flatten,
  hasFields,
  listIn,
} from "./flat-schema.js";

const PLACEHOLDER = "CHANGE-ME";
/** Size limits for samples. If the schema requires more, the user must fill in the value. */
const MAX_TEXT_CHARS = 64;
const MAX_ITEMS = 4;
const MAX_LISTS_IN_LISTS = 3;

/**
 * A value that probably satisfies the schema: its default, an example, or a placeholder of its
 * type.
 */
export function sampleOf(
  schema: FlatSchema,
  flatten: Flatten,
  lists = MAX_LISTS_IN_LISTS,
): JsonValue {
  const { const: only, default: preset, enum: choices, examples } = schema;
  const given = [preset, only, firstOf(examples), firstOf(choices)];
  return (
    given.find((value) => value !== undefined) ?? typed(schema, flatten, lists)
  );
}

function typed(schema: FlatSchema, flatten: Flatten, lists: number): JsonValue {
  const { anyOf, items, oneOf, type } = schema;
  const name = firstOf(type) ?? type;
  switch (typeof name === "string" ? name : "") {
    case "string":
      return textOf(schema);
    case "integer":
    case "number":
      return numberOf(schema);
    case "boolean":
      return false;
    case "null":
      return null;
    case "object":
      return {};
    case "array": {
      const length = lists === 0 ? 0 : atMost(MAX_ITEMS, schema["minItems"]);
      return Array.from({ length }, () =>
        sampleOf(flatten(items), flatten, lists - 1),
      );
    }
    default: {
      const first = firstOf(anyOf) ?? firstOf(oneOf);
      if (first !== undefined) return sampleOf(flatten(first), flatten, lists);
      return hasFields(schema) ? {} : PLACEHOLDER;
    }
  }
}

function textOf({ maxLength, minLength }: FlatSchema): string {
  const longest = typeof maxLength === "number" ? maxLength : MAX_TEXT_CHARS;
  const shortest = atMost(MAX_TEXT_CHARS, minLength);
  return PLACEHOLDER.padEnd(shortest, "-").slice(0, longest);
}

/** The allowed number that is closest to 0. */
function numberOf(schema: FlatSchema): number {
  const bound = (name: string, beyond: number) => {
    const value = schema[name];
    return typeof value === "number" ? [value + beyond] : [];
  };
  const least = [...bound("minimum", 0), ...bound("exclusiveMinimum", 1)];
  const most = [...bound("maximum", 0), ...bound("exclusiveMaximum", -1)];
  return Math.min(Math.max(0, ...least), ...most);
}

function atMost(most: number, value: JsonValue | undefined): number {
  return typeof value === "number" ? Math.min(value, most) : 0;
}

function firstOf(value: JsonValue | undefined): JsonValue | undefined {
  return listIn(value)?.[0];
}
