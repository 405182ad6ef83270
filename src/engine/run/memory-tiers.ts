import { LRUCache } from "lru-cache";

import type { Clock, Digest, Tenant } from "../../common/ports.js";
import { type BoundedRunRequest, MoreMemoryNeeded } from "./run.js";

/** The memory that a run reserves at first. */
export const FIRST_TIER_BYTES = 32 * 1024 * 1024;
const GROWTH = 4;
const TIER_TTL_MS = 600_000;

/**
 * Chooses how much memory a run gets and reserves, from tiers of increasing size. The
 * first tier is far below `limits.memory`. A run that is denied memory is repeated with the next
 * tier, which is then cached for that tenant and module.
 */
export class MemoryTiers {
  readonly #tiers: LRUCache<string, number>;

  constructor(clock: Clock) {
    this.#tiers = new LRUCache({
      max: 10_000,
      ttl: TIER_TTL_MS,
      ttlResolution: 0,
      perf: { now: () => clock.monotonicMs() + 1 },
    });
  }

  /**
   * Calls `attempt` with growing memory limits until the run has enough or reaches its own limit.
   */
  async run(
    tenant: Tenant,
    digest: Digest,
    request: BoundedRunRequest,
    attempt: (request: BoundedRunRequest) => Promise<Uint8Array>,
  ): Promise<Uint8Array> {
    const key = tenant === null ? digest : `${digest} ${tenant}`;
    const current = () => this.#tiers.get(key) ?? FIRST_TIER_BYTES;
    const finalMemoryBytes = request.limits.memoryBytes;
    // HTTP requests must not be repeated, and the size of /tmp depends on the limit.
    const isRepeatable = request.egress === null && !request.privateTmp;
    while (isRepeatable) {
      const memoryBytes = current();
      if (memoryBytes >= finalMemoryBytes) break;
      const limits = { ...request.limits, memoryBytes };
      try {
        return await attempt({ ...request, limits, finalMemoryBytes });
      } catch (thrown) {
        if (!(thrown instanceof MoreMemoryNeeded)) throw thrown;
        this.#tiers.set(key, Math.max(memoryBytes * GROWTH, current()));
        request.progress?.requeued();
      }
    }
    return await attempt(request);
  }
}
