import type { Clock, Digest, Tenant } from "../common/ports.js";
import { evictionOrder } from "../util/fair-share.js";
import type { NativeModule } from "./native.js";

const IDLE_MS = 600_000;
const SWEEP_EVERY_MS = 60_000;

/** Compiled modules in memory, each for as long as somebody leases it or it was used lately. */
export interface ModuleStore {
  /**
   * A lease of a module that is in memory, or `null`.
   * @param user from then on the module counts towards its share
   */
  lease(digest: Digest, user?: Tenant): StoredLease | null;
  /**
   * Adds a module, in the place of one that is there already, and leases it. The store disposes of both,
   * of the other one as soon as nobody leases it.
   * @param signedBy the key by which its code came; by default it was compiled here
   */
  add(
    digest: Digest,
    module: NativeModule,
    signedBy?: string | null,
    share?: { readonly user: Tenant; readonly sizeBytes: number },
  ): StoredLease;
  /** Lets nobody lease these any more; those that run are freed when they end. */
  dropWhere(isUnwanted: (module: StoredModule, key: Digest) => boolean): void;
  /** Modules in memory. */
  readonly size: number;
  /** Disposes of every module; those that run are freed when they end. */
  close(): void;
}

/** What is known of a module in the store. */
export interface StoredModule {
  readonly signedBy: string | null;
}

/** A module that stays in memory until released. */
export interface StoredLease {
  readonly module: NativeModule;
  /** Idempotent. */
  release(): void;
}

/** How much the memory tier may keep. */
export interface ModuleStoreBounds {
  /** Whether a module that nobody leases stays at all. */
  readonly keepsIdle: boolean;
  /** 0 = unbounded. */
  readonly maxModules: number;
  /** Of their code; 0 = unbounded, the default. */
  readonly maxBytes?: number;
}

/**
 * Makes the memory tier: idle modules go after ten minutes, and the least recently used idle one of the
 * largest user as soon as a bound is exceeded; without `keepsIdle`, each as soon as it is idle.
 */
export function createModuleStore(
  { keepsIdle, maxBytes = 0, maxModules }: ModuleStoreBounds,
  clock: Clock,
): ModuleStore {
  /** Insertion order is the order of use. */
  const entries = new Map<Digest, Entry>();
  let totalBytes = 0;
  const sweeper = setInterval(dropIdle, SWEEP_EVERY_MS);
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
      const known = entries.get(digest);
      if (known?.leases === 0) known.module.dispose();
      else if (known !== undefined) known.isReplaced = true;
      const entry: Entry = {
        module,
        signedBy,
        sizeBytes,
        users: new Set([user, ...(known?.users ?? [])]),
        leases: 0,
        usedAtMs: 0,
        isReplaced: false,
      };
      totalBytes += sizeBytes - (known?.sizeBytes ?? 0);
      entries.set(digest, entry);
      const lease = leaseOf(digest, entry);
      dropSurplus();
      return lease;
    },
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
        dropSurplus();
      },
    };
  }

  function touch(digest: Digest, entry: Entry): void {
    entry.usedAtMs = clock.monotonicMs();
    entries.delete(digest);
    entries.set(digest, entry);
  }

  function dropSurplus(): void {
    if (maxModules > 0)
      dropUntil(
        () => entries.size <= maxModules,
        () => 1,
      );
    if (maxBytes > 0)
      dropUntil(
        () => totalBytes <= maxBytes,
        ({ sizeBytes }) => sizeBytes,
      );
  }

  function dropUntil(
    fits: () => boolean,
    sizeOf: (entry: Entry) => number,
  ): void {
    if (fits()) return;
    const shared = Array.from(entries, ([digest, entry]) => ({
      ...{ digest, entry, users: entry.users },
      size: sizeOf(entry),
      isEvictable: entry.leases === 0,
    }));
    for (const { digest, entry } of evictionOrder(shared)) {
      drop(digest, entry);
      if (fits()) return;
    }
  }

  function dropIdle(): void {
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
  /** By another module with its digest, or by none: the last lease takes it along. */
  isReplaced: boolean;
}
