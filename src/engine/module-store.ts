import type { Clock, Digest } from "../common/ports.js";
import type { NativeModule } from "./native.js";

const IDLE_MS = 600_000;
const SWEEP_EVERY_MS = 60_000;

/** Compiled modules in memory, each for as long as somebody leases it or it was used lately. */
export interface ModuleStore {
  /** A lease of a module that is in memory, or `null`. */
  lease(digest: Digest): StoredLease | null;
  /**
   * Adds a module, in the place of one that is there already, and leases it. The store disposes of both,
   * of the other one as soon as nobody leases it.
   * @param signedBy the key by which its code came; by default it was compiled here
   */
  add(
    digest: Digest,
    module: NativeModule,
    signedBy?: string | null,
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
}

/**
 * Makes the memory tier: idle modules go after ten minutes, and the least recently used idle one
 * as soon as there are more than `maxModules`; without `keepsIdle`, each as soon as it is idle.
 */
export function createModuleStore(
  { keepsIdle, maxModules }: ModuleStoreBounds,
  clock: Clock,
): ModuleStore {
  /** Insertion order is the order of use. */
  const entries = new Map<Digest, Entry>();
  const sweeper = setInterval(dropIdle, SWEEP_EVERY_MS);
  sweeper.unref();

  return {
    get size() {
      return entries.size;
    },
    lease(digest) {
      const entry = entries.get(digest);
      return entry === undefined ? null : leaseOf(digest, entry);
    },
    add(digest, module, signedBy = null) {
      const known = entries.get(digest);
      if (known?.leases === 0) known.module.dispose();
      else if (known !== undefined) known.isReplaced = true;
      const entry: Entry = {
        module,
        signedBy,
        leases: 0,
        usedAtMs: 0,
        isReplaced: false,
      };
      entries.set(digest, entry);
      const lease = leaseOf(digest, entry);
      dropSurplus();
      return lease;
    },
    dropWhere(isUnwanted) {
      for (const [digest, entry] of entries) {
        if (!isUnwanted(entry, digest)) continue;
        entries.delete(digest);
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
    if (maxModules === 0) return;
    for (const [digest, entry] of entries) {
      if (entries.size <= maxModules) return;
      if (entry.leases === 0) drop(digest, entry);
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
    entry.module.dispose();
  }
}

interface Entry extends StoredModule {
  readonly module: NativeModule;
  leases: number;
  usedAtMs: number;
  /** By another module with its digest, or by none: the last lease takes it along. */
  isReplaced: boolean;
}
