/**
 * Options for an `LRUCache` of at most `count` entries that grows on demand. The `max` option
 * allocates every slot in advance, which slows startup if the limit is large.
 */
export function entryLimit(count: number): {
  readonly maxSize: number;
  readonly sizeCalculation: () => number;
} {
  return { maxSize: count, sizeCalculation: () => 1 };
}
