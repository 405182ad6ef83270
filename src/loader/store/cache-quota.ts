import pLimit from "p-limit";

import type {
  CacheQuota,
  Clock,
  Digest,
  Logger,
  Metrics,
  Tenant,
} from "../../common/ports.js";
import { evictionOrder } from "../../util/fair-share.js";
import type { DigestUse } from "../cache/use-log.js";
import type { FoundFile } from "./sweep-cache.js";
import {
  KEEP_MS,
  namePrefixOf,
  sweepOnce,
  type SweeperOptions,
} from "./sweeper.js";

/**
 * How often to rescan the cache size. Other replicas may write to the same volume, and a compile
 * may write more than it reserved.
 */
const RESCAN_AFTER_MS = 10_000;
/**
 * The placeholder tenant for files used by an earlier process or another replica. It is not a valid
 * namespace name.
 */
const UNKNOWN_USERS: ReadonlySet<Tenant> = new Set(["(unknown)"]);

export interface CacheQuotaOptions extends SweeperOptions {
  readonly usesSince: (atMs: number) => Iterable<DigestUse>;
}

/**
 * Enforces `--max-cache-size` before each download and compile. Unused files are evicted first,
 * then those of the tenant that uses the most space. Files that the platform has used within the
 * last hour are never evicted.
 * @param options called for each scan, because the directories can change
 */
export function createCacheQuota(
  maxBytes: number,
  options: () => Omit<CacheQuotaOptions, "maxBytes">,
  clock: Clock,
  logger: Logger,
  metrics: Pick<Metrics, "cacheSwept" | "tenantThrottled">,
): CacheQuota {
  const serially = pLimit(1);
  const reservations = new Set<{
    readonly digest: Digest;
    readonly bytes: number;
  }>();
  /** The size at the last scan, plus the bytes written since. */
  let storedBytes = 0;
  let scannedAtMs = -Infinity;

  function reservedBytes(): number {
    return [...reservations].reduce((sum, { bytes }) => sum + bytes, 0);
  }

  async function makeRoom(
    bytes: number,
    digest: Digest | null,
    tenant: Tenant,
  ): Promise<boolean> {
    const fits = () => storedBytes + reservedBytes() + bytes <= maxBytes;
    const nowMs = clock.monotonicMs();
    if (nowMs - scannedAtMs < RESCAN_AFTER_MS && fits()) return true;
    const current = options();
    const busy = [digest, ...[...reservations].map((one) => one.digest)];
    const room = {
      bytes: reservedBytes() + bytes,
      evictInUse: (files: readonly FoundFile[]) =>
        inUseOrder(files, current.usesSince(nowMs - KEEP_MS), busy, {
          tenant,
          size: bytes,
        }),
    };
    const left = await sweepOnce(
      { ...current, maxBytes, room },
      clock,
      logger,
      metrics,
    );
    if (left !== null) [storedBytes, scannedAtMs] = [left, nowMs];
    return fits();
  }

  function wrote(bytes: number): void {
    storedBytes += bytes;
    if (serially.pendingCount === 0)
      void serially(() => makeRoom(0, null, null));
  }

  return {
    wrote,
    freeBytes: () =>
      serially(async () => {
        await makeRoom(0, null, null);
        return Math.max(0, maxBytes - storedBytes - reservedBytes());
      }),
    reserve: (bytes, digest, tenant) =>
      serially(async () => {
        if (!(await makeRoom(bytes, digest, tenant))) {
          metrics.tenantThrottled("cache-full");
          return null;
        }
        const reservation = { digest, bytes };
        reservations.add(reservation);
        return () => {
          if (reservations.delete(reservation)) wrote(bytes);
        };
      }),
  };
}

/**
 * Orders in-use files for eviction, fairly by tenant.
 * @param busy digests that are being downloaded or compiled
 */
function inUseOrder(
  files: readonly FoundFile[],
  uses: Iterable<DigestUse>,
  busy: readonly (Digest | null)[],
  adding: { readonly tenant: Tenant; readonly size: number },
): FoundFile[] {
  const byName = new Map<string, { users: Set<Tenant>; atMs: number }>();
  for (const { digest, tenant, atMs } of uses) {
    const name = namePrefixOf(digest);
    const known = byName.get(name) ?? { users: new Set(), atMs };
    byName.set(name, {
      users: known.users.add(tenant),
      atMs: Math.max(known.atMs, atMs),
    });
  }
  const busyNames = new Set(
    busy.map((digest) => digest && namePrefixOf(digest)),
  );
  const entries = files
    .map((file) => {
      const name = namePrefixOf(file.name);
      const { users = UNKNOWN_USERS, atMs = 0 } = byName.get(name) ?? {};
      const isEvictable = !users.has(null) && !busyNames.has(name);
      return { file, users, atMs, isEvictable, size: file.sizeBytes };
    })
    .sort((a, b) => a.atMs - b.atMs || a.file.mtimeMs - b.file.mtimeMs);
  return Array.from(evictionOrder(entries, adding), ({ file }) => file);
}
