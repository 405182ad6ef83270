/** The disk space that the loader's and the engine's caches share. */
import type { Digest } from "./module.js";
import type { Tenant } from "./request.js";

/** The cache space that a compile reserves for code and snapshot, per byte of its module. */
export const CODE_BYTES_PER_MODULE_BYTE = 4;

/** Ends a reservation. `writtenBytes` defaults to the reserved size. */
export type ReleaseSpace = (writtenBytes?: number) => void;

/** Keeps the cache directory within `--max-cache-size`. */
export interface CacheQuota {
  /**
   * Reserves space for a file of the module `digest`, evicting other modules if necessary. Never
   * rejects.
   * @param headroomBytes space that must remain free for the module's compile. It is not reserved,
   * because the compile may never start, and not required if the module is already cached.
   * @returns a function to call once the file is written or abandoned, or null if there is no space
   */
  reserve(
    bytes: number,
    digest: Digest,
    tenant: Tenant,
    headroomBytes?: number,
  ): Promise<ReleaseSpace | null>;
  /** Bytes that can be written without evicting anything. Never rejects. */
  freeBytes(): Promise<number>;
  /** Accounts for a file that was written without a reservation. */
  wrote(bytes: number): void;
}
