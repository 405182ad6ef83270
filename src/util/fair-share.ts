/** Decides whose entries a full cache evicts. */
import type { Tenant } from "../common/ports.js";

/** The user with the largest share. That is the platform only if it has more than all tenants together. */
export function largestUser(
  usage: Iterable<readonly [Tenant, number]>,
): Tenant | undefined {
  let platform: number | undefined;
  let largest: { tenant: string; size: number } | undefined;
  let tenantsTotal = 0;
  for (const [tenant, size] of usage) {
    if (tenant === null) {
      platform = size;
      continue;
    }
    tenantsTotal += size;
    if (largest === undefined || size > largest.size)
      largest = { tenant, size };
  }
  const isPlatform =
    platform !== undefined &&
    (largest === undefined || platform > tenantsTotal);
  return isPlatform ? null : largest?.tenant;
}

/** An entry of a cache. */
export interface SharedEntry {
  /** Not empty. */
  readonly users: ReadonlySet<Tenant>;
  readonly size: number;
  readonly isEvictable: boolean;
}

/**
 * The evictable entries in the order of eviction: always the least recently used one of the largest user.
 * A shared entry belongs to the platform or else to its smallest user, so that a tenant cannot get
 * another's entry evicted by using it too.
 * @param entries least recently used first
 * @param adding counts towards its tenant's share
 */
export function* evictionOrder<Entry extends SharedEntry>(
  entries: readonly Entry[],
  adding?: { readonly tenant: Tenant; readonly size: number },
): Generator<Entry> {
  const used = new Map<Tenant, number>();
  for (const { users, size } of entries)
    for (const user of users) used.set(user, (used.get(user) ?? 0) + size);
  const sizeOf = (user: Tenant) => (user === null ? -1 : (used.get(user) ?? 0));

  const usage = new Map<Tenant, number>(
    adding && [[adding.tenant, adding.size]],
  );
  const evictable = new Map<Tenant, Entry[]>();
  for (const entry of entries.toReversed()) {
    const owner = [...entry.users].reduce((a, b) =>
      sizeOf(b) < sizeOf(a) ? b : a,
    );
    usage.set(owner, (usage.get(owner) ?? 0) + entry.size);
    if (!entry.isEvictable) continue;
    const owned = evictable.get(owner) ?? [];
    owned.push(entry);
    evictable.set(owner, owned);
  }
  for (
    let owner = largestUser(usage);
    owner !== undefined;
    owner = largestUser(usage)
  ) {
    const entry = evictable.get(owner)?.pop();
    if (entry === undefined) {
      usage.delete(owner);
      continue;
    }
    usage.set(owner, (usage.get(owner) ?? 0) - entry.size);
    yield entry;
  }
}
