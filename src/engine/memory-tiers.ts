import { LRUCache } from "lru-cache";

import type { Clock, Digest } from "../common/ports.js";

const FIRST_TIER_BYTES = 32 * 1024 * 1024;
const GROWTH = 4;
const REMEMBERED_MS = 600_000;

/**
 * How much memory a tenant's run gets and reserves. It starts far below `limits.memory`; a run that is
 * denied memory is repeated with the next tier, which is then remembered for that tenant and module.
 */
export class MemoryTiers {
  readonly #tiers: LRUCache<string, number>;

  constructor(clock: Clock) {
    this.#tiers = new LRUCache({
      max: 10_000,
      ttl: REMEMBERED_MS,
      ttlResolution: 0,
      perf: { now: () => clock.monotonicMs() + 1 },
    });
  }

  current(tenant: string, digest: Digest): number {
    return this.#tiers.get(`${digest} ${tenant}`) ?? FIRST_TIER_BYTES;
  }

  /** A run with `deniedBytes` needed more. */
  raise(tenant: string, digest: Digest, deniedBytes: number): void {
    const bytes = Math.max(deniedBytes * GROWTH, this.current(tenant, digest));
    this.#tiers.set(`${digest} ${tenant}`, bytes);
  }
}
