import path from "node:path";

import type { Clock, Digest, Logger } from "../../common/ports.js";
import { fileNameOf } from "../../util/cache-names.js";
import { digestOf } from "../chunks.js";
import { openRecordDir, type RecordDir } from "./record-dir.js";

/** Persists OCI manifests and module manifests by digest. Its methods never reject. */
export interface ManifestStore {
  readonly records: RecordDir;
  /** See {@link RecordDir.use}. */
  use(digest: Digest): boolean;
  /** Returns the verified content, or null if it is missing or larger than `maxBytes`. */
  read(digest: Digest, maxBytes: number): Promise<Uint8Array | null>;
  /** @param bytes content that the caller has verified against the digest */
  write(digest: Digest, bytes: Uint8Array): Promise<void>;
}

/**
 * Opens `<cacheDir>/manifests`.
 * @param onStored called with the size of each new manifest
 * @throws LoaderError cache-unwritable if the directory cannot be opened
 */
export function createManifestStore(
  cacheDir: string,
  clock: Clock,
  logger: Logger,
  onStored?: (sizeBytes: number) => void,
): ManifestStore {
  const records = openRecordDir(
    cacheDir,
    "manifests",
    clock,
    logger,
    "cannot cache downloaded content on disk",
  );
  return {
    records,
    use: (digest) => records.use(fileNameOf(digest)),
    async read(digest, maxBytes) {
      const name = fileNameOf(digest);
      const bytes = await records.read(name, (content) => content);
      if (bytes === null || bytes.length > maxBytes) return null;
      const got = digestOf(bytes);
      if (got === digest) return bytes;
      await records.write(name, null);
      logger.warn(
        { path: path.join(records.directory, name), expected: digest, got },
        "removed a cached file that does not match its digest",
      );
      return null;
    },
    async write(digest, bytes) {
      await records.write(fileNameOf(digest), Buffer.from(bytes));
      onStored?.(bytes.length);
    },
  };
}
