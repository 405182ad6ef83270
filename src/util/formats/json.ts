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

/**
 * Creates an object for untrusted keys, which {@link setMember} adds. It has no prototype, so
 * `__proto__` is an ordinary key.
 */
export function emptyObject<T = JsonValue>(): Record<string, T> {
  return Object.create(null) as Record<string, T>;
}

/** The highest array index. V8 keeps the integer keys of an object that has had it in a hash table. */
const SPARSE_INDEX = 2 ** 32 - 2;

/**
 * Sets an untrusted key of an {@link emptyObject}. After a plain assignment, V8 would store an integer
 * key in an array, which takes 12 KB for the key `1023`.
 */
export function setMember<T>(
  object: Record<string, T>,
  name: string,
  value: T,
): void {
  const first = name.charAt(0);
  if (first >= "0" && first <= "9" && !(SPARSE_INDEX in object)) {
    object[SPARSE_INDEX] = value;
    Reflect.deleteProperty(object, SPARSE_INDEX);
  }
  object[name] = value;
}

/** `Object.fromEntries` for untrusted keys. */
export function objectFrom<T>(
  entries: Iterable<readonly [string, T]>,
): Record<string, T> {
  const object = emptyObject<T>();
  for (const [name, value] of entries) setMember(object, name, value);
  return object;
}

/** The object in a field; `{}` if the field is missing or has another type. */
export function objectAt(object: JsonObject, name: string): JsonObject {
  const value = member(object, name);
  return isJsonObject(value) ? value : {};
}
