import { LRUCache } from "lru-cache";
import type { Clock, Digest, Tenant } from "../../common/ports.js";
import { entryLimit } from "../../util/lru.js";

/** When a tenant, or the platform, last used a digest. */
export interface DigestUse {
  readonly digest: Digest;
  readonly tenant: Tenant;
  /** The time of use, on the monotonic clock. */
  readonly atMs: number;
}

/**
 * Tracks which tenants recently used which content, so that a sweep does not evict files that a
 * running step needs.
 */
export interface UseLog {
  /**
   * Records a use of the digest.
   * @param tenant defaults to the platform
   */
  used(digest: Digest, tenant?: Tenant): void;
  /** The digests used at or after `atMs` on the monotonic clock. */
  since(atMs: number): Iterable<Digest>;
  /** Like {@link since}, with one entry per digest and tenant. */
  usesSince(atMs: number): Iterable<DigestUse>;
}

const MAX_DIGESTS = 10_000;

export function createUseLog(clock: Clock): UseLog {
  const uses = new LRUCache<Digest, Map<Tenant, number>>(
    entryLimit(MAX_DIGESTS),
  );
  function* usesSince(sinceMs: number): Iterable<DigestUse> {
    for (const [digest, users] of uses)
      for (const [tenant, atMs] of users)
        if (atMs >= sinceMs) yield { digest, tenant, atMs };
  }
  return {
    used(digest, tenant = null) {
      const users = uses.get(digest);
      if (users === undefined)
        uses.set(digest, new Map([[tenant, clock.monotonicMs()]]));
      else users.set(tenant, clock.monotonicMs());
    },
    since: (atMs) =>
      new Set(Array.from(usesSince(atMs), ({ digest }) => digest)),
    usesSince,
  };
}
