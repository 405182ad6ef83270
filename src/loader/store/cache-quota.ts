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
import { KEEP_MS } from "./retention.js";
import type { FoundFile, RequiredSpace } from "./sweep-cache.js";
import { namePrefixOf, sweepOnce, type SweeperOptions } from "./sweeper.js";

/** How often to rescan the cache size, because other replicas may write to the same volume. */
const RESCAN_AFTER_MS = 10_000;
/**
 * The placeholder tenant for files used by an earlier process or another replica. It is not a valid
 * namespace name.
 */
const UNKNOWN_USERS: ReadonlySet<Tenant> = new Set(["(unknown)"]);

/**
 * Enforces `--max-cache-size` before each download and compile. Unused files are evicted first,
 * then those of the tenant that uses the most space. Files that the platform has used within the
 * last hour are never evicted.
 * @param options called for each scan, because the directories can change
 */
export function createCacheQuota(
  maxBytes: number,
  options: () => Omit<SweeperOptions, "maxBytes">,
  clock: Clock,
  logger: Logger,
  metrics: Pick<Metrics, "cacheSwept" | "tenantThrottled">,
): CacheQuota {
  const serially = pLimit(1);
  const reservations = new Set<{ bytes: number; digest: Digest }>();
  /** The size at the last scan, plus the bytes written since. */
  let storedBytes = 0;
  let scannedAtMs = -Infinity;

  function reservedBytes(): number {
    return [...reservations].reduce((sum, { bytes }) => sum + bytes, 0);
  }

  async function makeRoom(
    bytes = 0,
    digest: Digest | null = null,
    tenant: Tenant = null,
    headroomBytes = 0,
  ): Promise<boolean> {
    let neededBytes = bytes + headroomBytes;
    const fits = () => storedBytes + reservedBytes() + neededBytes <= maxBytes;
    const nowMs = clock.monotonicMs();
    if (nowMs - scannedAtMs < RESCAN_AFTER_MS && fits()) return true;
    const current = options();
    const busy = [digest, ...[...reservations].map((one) => one.digest)];
    /** Files that are being written must not count twice, on disk and as reservations. */
    let partialBytes = 0;
    const room: RequiredSpace = {
      bytes(files, temporaryBytes) {
        if (digest !== null && isCached(digest, files)) neededBytes = bytes;
        partialBytes = Math.min(temporaryBytes, reservedBytes());
        return reservedBytes() - partialBytes + neededBytes;
      },
      evictInUse: (files) =>
        inUseOrder(files, current.usesSince(nowMs - KEEP_MS), busy, {
          tenant,
          size: neededBytes,
        }),
    };
    const left = await sweepOnce(
      { ...current, maxBytes, room },
      clock,
      logger,
      metrics,
    );
    if (left !== null)
      [storedBytes, scannedAtMs] = [left - partialBytes, nowMs];
    return fits();
  }

  /** Call it through `serially`, because a scan in progress would overwrite `storedBytes`. */
  async function addStored(bytes: number): Promise<void> {
    storedBytes += bytes;
    if (serially.pendingCount === 0) await makeRoom();
  }

  return {
    wrote: (bytes) => void serially(addStored, bytes),
    freeBytes: () =>
      serially(async () => {
        await makeRoom();
        return Math.max(0, maxBytes - storedBytes - reservedBytes());
      }),
    reserve: (bytes, digest, tenant, headroomBytes) =>
      serially(async () => {
        if (!(await makeRoom(bytes, digest, tenant, headroomBytes))) {
          metrics.tenantThrottled("cache-full");
          return null;
        }
        const reservation = { bytes, digest };
        reservations.add(reservation);
        return (writtenBytes = bytes) =>
          void serially(async () => {
            if (reservations.delete(reservation)) await addStored(writtenBytes);
          });
      }),
  };
}

function isCached(digest: Digest, files: readonly FoundFile[]): boolean {
  const prefix = namePrefixOf(digest);
  return files.some(({ name }) => name.startsWith(prefix));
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
