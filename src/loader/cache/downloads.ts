import { demandOf } from "../../common/demand.js";
import { CACHE_FULL } from "../../common/errors.js";
import {
  type CacheQuota,
  type Clock,
  CODE_BYTES_PER_MODULE_BYTE,
  type Digest,
  type Metrics,
  type RequestScope,
  type Tenant,
} from "../../common/ports.js";
import { refuse } from "../error.js";
import type { StoredBlob } from "../store/blob-store.js";
import { createTenantQueue } from "../tenant-queue.js";
import type { UseLog } from "./use-log.js";

const MAX_RESERVATION_STEP_BYTES = 8 * 1024 * 1024;

/** Yields each chunk after reserving cache space for it. Throws LoaderError cache-full. */
export type WithinQuota = (
  chunks: AsyncIterable<Uint8Array>,
) => AsyncIterable<Uint8Array>;

/** Schedules the jobs that write a module to the cache: downloads and layer extractions. */
export interface Downloads {
  /**
   * Calls `write` once the tenant has a free download slot.
   * @param expectedBytes cache space to reserve before starting; 0 if unknown
   * @throws LoaderError cache-full, download-queue-full, resolve-cancelled; any error from `write`
   */
  run(
    digest: Digest,
    expectedBytes: number,
    scope: RequestScope,
    write: (withinQuota: WithinQuota) => Promise<StoredBlob>,
  ): Promise<StoredBlob>;
}

export function createDownloads(
  quota: CacheQuota | null,
  uses: Pick<UseLog, "used">,
  clock: Clock,
  metrics: Pick<Metrics, "tenantThrottled">,
): Downloads {
  const queue = createTenantQueue(clock);
  return {
    async run(digest, expectedBytes, scope, write) {
      const demand = demandOf(scope);
      const turn = await queue.enter(null, demand);
      if (turn.kind !== "started") {
        if (turn.kind === "dropped")
          throw refuse(
            "resolve-cancelled",
            "no request has needed it for two minutes",
          );
        metrics.tenantThrottled("queue-full");
        throw refuse(
          "download-queue-full",
          "too many of the tenant's modules are waiting to be downloaded",
        );
      }
      const reservation =
        quota && createReservation(quota, digest, demand.tenant);
      try {
        await reservation?.reserve(expectedBytes, expectedBytes);
        const blob = await write(
          (chunks) => reservation?.meter(chunks) ?? chunks,
        );
        // Attribute the file to the tenant even if its request has already ended.
        uses.used(blob.digest, demand.tenant);
        return blob;
      } finally {
        reservation?.release();
        turn.end();
      }
    },
  };
}

/**
 * A cache space reservation for one module, which grows as the file is written. It leaves room for
 * the module's compile, or downloads could fill the cache with modules that can never run.
 */
function createReservation(quota: CacheQuota, digest: Digest, tenant: Tenant) {
  const releases: (() => void)[] = [];
  let reservedBytes = 0;

  /** @param moduleBytes the module's size, as far as it is known */
  async function reserve(bytes: number, moduleBytes: number): Promise<void> {
    const headroomBytes = CODE_BYTES_PER_MODULE_BYTE * moduleBytes;
    const release = await quota.reserve(bytes, digest, tenant, headroomBytes);
    if (release === null) throw refuse("cache-full", CACHE_FULL);
    releases.push(release);
    reservedBytes += bytes;
  }

  return {
    reserve,
    async *meter(chunks: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
      let writtenBytes = 0;
      for await (const chunk of chunks) {
        writtenBytes += chunk.length;
        const step = Math.min(reservedBytes / 4, MAX_RESERVATION_STEP_BYTES);
        if (writtenBytes > reservedBytes)
          await reserve(Math.max(chunk.length, step), writtenBytes);
        yield chunk;
      }
    },
    release(): void {
      for (const release of releases) release();
    },
  };
}
