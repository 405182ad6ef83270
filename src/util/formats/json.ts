/** What `JSON.parse` returns. */
export type JsonValue =
  null | boolean | number | string | readonly JsonValue[] | JsonObject;

/** Read its properties with {@link member}, which ignores inherited ones. */
export interface JsonObject {
  readonly [name: string]: JsonValue;
}

/** Whether `value` is an object, not a list or null. */
export function isJsonObject(value: unknown): value is JsonObject {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** An own property's value. A missing one is `null`, as Go's encoders treat the two alike. */
export function member(object: JsonObject, name: string): JsonValue {
  return Object.hasOwn(object, name) ? (object[name] ?? null) : null;
}
