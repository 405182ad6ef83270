import { LRUCache } from "lru-cache";

import type { Clock, Digest } from "../common/ports.js";
import { entryLimit } from "../util/lru.js";

/**
 * The number of token buckets kept, which exceeds the number of modules that can be active
 * concurrently. An evicted module starts again with a full bucket.
 */
const MAX_MODULES = 10_000;
const MINUTE_MS = 60_000;

/** Takes one token from a module's bucket. Returns false if the bucket is empty. */
export type RateLimit = (module: Digest) => boolean;

/**
 * A token bucket for each module.
 * @param ratePerMinute 0 = no limit
 * @param burst the bucket's capacity; 0 = `ratePerMinute`
 */
export function createRateLimit(
  ratePerMinute: number,
  burst: number,
  clock: Clock,
): RateLimit {
  if (ratePerMinute === 0) return () => true;
  const capacity = burst === 0 ? Math.max(1, ratePerMinute) : burst;
  const buckets = new LRUCache<Digest, { tokens: number; atMs: number }>(
    entryLimit(MAX_MODULES),
  );
  return (module) => {
    const atMs = clock.monotonicMs();
    const before = buckets.get(module) ?? { tokens: capacity, atMs };
    const refill = ((atMs - before.atMs) * ratePerMinute) / MINUTE_MS;
    const tokens = Math.min(capacity, before.tokens + refill);
    const isAdmitted = tokens >= 1;
    buckets.set(module, { tokens: isAdmitted ? tokens - 1 : tokens, atMs });
    return isAdmitted;
  };
}
