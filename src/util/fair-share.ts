/** Fair-share cache eviction: selects the tenant whose entries a full cache evicts. */
import type { Tenant } from "../common/ports.js";

/**
 * Returns the tenant with the highest usage. Returns the platform (null) only if it uses more than
 * all tenants combined.
 */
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
  /** The tenants that use the entry; never empty. */
  readonly users: ReadonlySet<Tenant>;
  readonly size: number;
  readonly isEvictable: boolean;
}

/**
 * Yields the evictable entries in eviction order: always the least recently used entry of the
 * tenant with the highest usage. A shared entry is charged to the platform if the platform uses it,
 * and otherwise to the sharing tenant with the lowest usage. A tenant therefore cannot get another
 * tenant's entry evicted by also using it.
 * @param entries least recently used first
 * @param adding the entry about to be added, which counts towards its tenant's usage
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
