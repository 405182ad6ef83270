/** Copies a value with the keys of all its objects in another order. */
export function rearranged<T>(
  value: T,
  arrange: (keys: string[]) => string[],
): T {
  if (typeof value !== "object" || value === null) return value;
  if (value instanceof Uint8Array) return value;
  if (Array.isArray(value))
    return value.map((item: unknown) => rearranged(item, arrange)) as T;
  const members = value as Record<string, unknown>;
  return Object.fromEntries(
    arrange(Object.keys(members)).map((key) => [
      key,
      rearranged(members[key], arrange),
    ]),
  ) as T;
}

/** Go encodes keys in random order, which must not show in the CLI's output. */
export function withSortedKeys<T>(value: T): T {
  return rearranged(value, (keys) => keys.sort());
}
