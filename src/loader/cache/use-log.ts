import { LRUCache } from "lru-cache";
import type { Clock, Digest, Tenant } from "../../common/ports.js";

/** The last time that a tenant, or the platform, used some content. */
export interface DigestUse {
  readonly digest: Digest;
  readonly tenant: Tenant;
  /** By the monotonic clock. */
  readonly atMs: number;
}

/** Which content was used lately and by whom, so that a sweep does not take it from under a running step. */
export interface UseLog {
  /** @param tenant default: the platform */
  used(digest: Digest, tenant?: Tenant): void;
  /** What was used at or after that time, by the monotonic clock. */
  since(atMs: number): Iterable<Digest>;
  /** The same, once for each user. */
  usesSince(atMs: number): Iterable<DigestUse>;
}

const MAX_REMEMBERED = 10_000;

export function createUseLog(clock: Clock): UseLog {
  const uses = new LRUCache<Digest, Map<Tenant, number>>({
    max: MAX_REMEMBERED,
  });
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
