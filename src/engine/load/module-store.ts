import type { Clock, Digest, Tenant } from "../../common/ports.js";
import { evictionOrder } from "../../util/fair-share.js";
import type { NativeModule } from "../native.js";

const IDLE_MS = 600_000;
const SWEEP_INTERVAL_MS = 60_000;

/**
 * The in-memory cache of compiled modules. A module stays while it is leased or was used recently.
 */
export interface ModuleStore {
  /**
   * Leases a module, or returns `null` if it is not in memory.
   * @param user a tenant that is charged for the module from now on
   */
  lease(digest: Digest, user?: Tenant): StoredLease | null;
  /**
   * Adds and leases a module, replacing any module with the same digest. The store owns the new and
   * the replaced module, and disposes of the replaced module when its last lease ends.
   * @param signedBy the key that signed the precompiled code; null, the default, for locally
   * compiled code
   */
  add(
    digest: Digest,
    module: NativeModule,
    signedBy?: string | null,
    share?: { readonly user: Tenant; readonly sizeBytes: number },
  ): StoredLease;
  /** Unlike a lease, this does not count as a use. */
  has(digest: Digest): boolean;
  /** Removes the matching modules. Leased ones are freed when their last lease ends. */
  dropWhere(isUnwanted: (module: StoredModule, key: Digest) => boolean): void;
  /** The number of modules in memory. */
  readonly size: number;
  /** Disposes of every module. Running modules are freed when their runs end. */
  close(): void;
}

export interface StoredModule {
  readonly signedBy: string | null;
}

/** A module that stays in memory until released. */
export interface StoredLease extends StoredModule {
  readonly module: NativeModule;
  /** Idempotent. */
  release(): void;
}

export interface ModuleStoreBounds {
  /** Whether a module stays in memory without a lease. */
  readonly keepsIdle: boolean;
  /** 0 = unbounded. */
  readonly maxModules: number;
  /** The total code size; 0 = unbounded, the default. */
  readonly maxBytes?: number;
}

/**
 * Idle modules are evicted after ten minutes, or immediately without `keepsIdle`. When a limit is
 * exceeded, the store evicts the least recently used idle module of the tenant with the highest
 * usage.
 */
export function createModuleStore(
  { keepsIdle, maxBytes = 0, maxModules }: ModuleStoreBounds,
  clock: Clock,
): ModuleStore {
  /** Ordered from least to most recently used. */
  const entries = new Map<Digest, Entry>();
  let totalBytes = 0;
  const sweeper = setInterval(evictIdle, SWEEP_INTERVAL_MS);
  sweeper.unref();

  return {
    get size() {
      return entries.size;
    },
    lease(digest, user) {
      const entry = entries.get(digest);
      if (user !== undefined) entry?.users.add(user);
      return entry === undefined ? null : leaseOf(digest, entry);
    },
    add(
      digest,
      module,
      signedBy = null,
      { user, sizeBytes } = { user: null, sizeBytes: 0 },
    ) {
      const existing = entries.get(digest);
      if (existing?.leases === 0) existing.module.dispose();
      else if (existing !== undefined) existing.isReplaced = true;
      const entry: Entry = {
        module,
        signedBy,
        sizeBytes,
        users: new Set([user, ...(existing?.users ?? [])]),
        leases: 0,
        usedAtMs: 0,
        isReplaced: false,
      };
      totalBytes += sizeBytes - (existing?.sizeBytes ?? 0);
      entries.set(digest, entry);
      const lease = leaseOf(digest, entry);
      evictOverLimit();
      return lease;
    },
    has: (digest) => entries.has(digest),
    dropWhere(isUnwanted) {
      for (const [digest, entry] of entries) {
        if (!isUnwanted(entry, digest)) continue;
        entries.delete(digest);
        totalBytes -= entry.sizeBytes;
        if (entry.leases === 0) entry.module.dispose();
        else entry.isReplaced = true;
      }
    },
    close() {
      clearInterval(sweeper);
      for (const { module } of entries.values()) module.dispose();
      entries.clear();
    },
  };

  function leaseOf(digest: Digest, entry: Entry): StoredLease {
    entry.leases += 1;
    touch(digest, entry);
    let held = true;
    return {
      module: entry.module,
      signedBy: entry.signedBy,
      release() {
        if (!held) return;
        held = false;
        entry.leases -= 1;
        if (entry.isReplaced && entry.leases === 0) entry.module.dispose();
        if (entries.get(digest) !== entry) return;
        if (!keepsIdle && entry.leases === 0) {
          drop(digest, entry);
          return;
        }
        touch(digest, entry);
        evictOverLimit();
      },
    };
  }

  function touch(digest: Digest, entry: Entry): void {
    entry.usedAtMs = clock.monotonicMs();
    entries.delete(digest);
    entries.set(digest, entry);
  }

  function evictOverLimit(): void {
    if (maxModules > 0)
      evictUntil(
        () => entries.size <= maxModules,
        () => 1,
      );
    if (maxBytes > 0)
      evictUntil(
        () => totalBytes <= maxBytes,
        ({ sizeBytes }) => sizeBytes,
      );
  }

  function evictUntil(
    fits: () => boolean,
    sizeOf: (entry: Entry) => number,
  ): void {
    if (fits()) return;
    const shared = Array.from(entries, ([digest, entry]) => ({
      digest,
      entry,
      users: entry.users,
      size: sizeOf(entry),
      isEvictable: entry.leases === 0,
    }));
    for (const { digest, entry } of evictionOrder(shared)) {
      drop(digest, entry);
      if (fits()) return;
    }
  }

  function evictIdle(): void {
    const idleSinceMs = clock.monotonicMs() - IDLE_MS;
    for (const [digest, entry] of entries) {
      if (entry.leases === 0 && entry.usedAtMs <= idleSinceMs)
        drop(digest, entry);
    }
  }

  function drop(digest: Digest, entry: Entry): void {
    entries.delete(digest);
    totalBytes -= entry.sizeBytes;
    entry.module.dispose();
  }
}

interface Entry extends StoredModule {
  readonly module: NativeModule;
  readonly sizeBytes: number;
  readonly users: Set<Tenant>;
  leases: number;
  usedAtMs: number;
  /**
   * Whether the entry was replaced or removed while leased. Releasing the last lease then disposes
   * of the module.
   */
  isReplaced: boolean;
}
