/** What `JSON.parse` returns. */
export type JsonValue =
  null | boolean | number | string | readonly JsonValue[] | JsonObject;

/** A JSON object. Read its properties with {@link member}, which ignores inherited properties. */
export interface JsonObject {
  readonly [name: string]: JsonValue;
}

/** Whether `value` is an object, not a list or null. */
export function isJsonObject(value: unknown): value is JsonObject {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/**
 * Returns an own property's value, or `null` if it is missing: Go's encoders treat missing and null
 * alike.
 */
export function member(object: JsonObject, name: string): JsonValue {
  return Object.hasOwn(object, name) ? (object[name] ?? null) : null;
}

/** The object in a field; `{}` if the field is missing or has another type. */
export function objectAt(object: JsonObject, name: string): JsonObject {
  const value = member(object, name);
  return isJsonObject(value) ? value : {};
}
