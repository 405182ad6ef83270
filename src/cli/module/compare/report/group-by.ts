export type NonEmpty<T> = [T, ...T[]];

/** `Map.groupBy`, with a type that states that no group is empty. */
export function groupBy<T, K extends string>(
  items: Iterable<T>,
  keyOf: (item: T) => K,
): Map<K, NonEmpty<T>> {
  return Map.groupBy(items, (item) => keyOf(item)) as Map<K, NonEmpty<T>>;
}
