import { LRUCache } from "lru-cache";
import { scopeId } from "../../util/cache-names.js";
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
  /** Records a use of a repository's incremental compilation cache; `""` for local files. */
  usedRepository(repository: string): void;
  /** Each tenant's last use of each digest, at or after `atMs` on the monotonic clock. */
  usesSince(atMs: number): Iterable<DigestUse>;
}

const MAX_DIGESTS = 10_000;
const MAX_REPOSITORIES = 2_000;

export function createUseLog(clock: Clock): UseLog {
  const uses = new LRUCache<Digest, Map<Tenant, number>>(
    entryLimit(MAX_DIGESTS),
  );
  const repositories = new LRUCache<string, number>(
    entryLimit(MAX_REPOSITORIES),
  );
  function* usesSince(sinceMs: number): Iterable<DigestUse> {
    for (const [digest, users] of uses)
      for (const [tenant, atMs] of users)
        if (atMs >= sinceMs) yield { digest, tenant, atMs };
    for (const [repository, atMs] of repositories)
      if (atMs >= sinceMs)
        yield {
          digest: `sha256:${scopeId({ repository })}`,
          tenant: null,
          atMs,
        };
  }
  return {
    used(digest, tenant = null) {
      const users = uses.get(digest);
      if (users === undefined)
        uses.set(digest, new Map([[tenant, clock.monotonicMs()]]));
      else users.set(tenant, clock.monotonicMs());
    },
    usedRepository(repository) {
      repositories.set(repository, clock.monotonicMs());
    },
    usesSince,
  };
}
