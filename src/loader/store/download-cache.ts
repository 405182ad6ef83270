import path from "node:path";

import type { Digest } from "../../common/ports.js";
import { temporaryName } from "../../util/atomic-file.js";
import { type CacheFiles, createCacheFiles } from "../../util/cache-files.js";
import { digestOf } from "../chunks.js";
import type { RecordDir } from "./record-dir.js";
import { RECORD_KINDS, type RecordKind } from "./retention.js";
import { verifyFile } from "./verified-file.js";

/**
 * The files with which the loader resolves modules while their registry is unreachable, for copying
 * them to a replica. Access records are valid only in a process with the same artifact key.
 */
export interface DownloadCache {
  /** Modules and layers. */
  readonly blobs: CacheFiles;
  /** Access records, tag resolutions, signatures and manifests. */
  readonly records: Readonly<Record<RecordKind, RecordDir>>;
  /**
   * Stores a peer's record unless this cache has its own, and returns whether it did.
   * @param name the path below the cache directory
   * @throws Error if the record is invalid or the write fails
   */
  addRecord(name: string, content: Buffer, usedAtMs: number): Promise<boolean>;
}

const BLOB_NAME = /^sha256-(?<hex>[0-9a-f]{64})$/u;

/** Returns the digest in the file name of a blob or manifest, or null for any other name. */
export function digestOfBlob(name: string): Digest | null {
  const hex = BLOB_NAME.exec(name)?.groups?.["hex"];
  return hex === undefined ? null : `sha256:${hex}`;
}

export function createDownloadCache(
  cacheDir: string,
  blobDirs: () => readonly string[],
  records: DownloadCache["records"],
): DownloadCache {
  return {
    blobs: createCacheFiles({
      directories: blobDirs,
      temporaryPath: () => path.resolve(cacheDir, "blobs", temporaryName()),
      digestOf: digestOfBlob,
      verify: verifyBlob,
    }),
    records,
    async addRecord(name, content, usedAtMs) {
      const { base, dir: kind } = path.parse(name);
      if (!isRecordKind(kind) || !RECORD_KINDS[kind].pattern.test(base))
        throw new Error("expected the name of a cache record");
      const digest = digestOfBlob(base);
      if (digest !== null && digest !== digestOf(content))
        throw new Error(`its content does not match ${digest}`);
      return await records[kind].add(base, content, usedAtMs);
    },
  };
}

function isRecordKind(name: string): name is RecordKind {
  return Object.hasOwn(RECORD_KINDS, name);
}

async function verifyBlob(filePath: string, name: string): Promise<void> {
  const digest = name.replace("-", ":") as Digest;
  const { kind } = await verifyFile(filePath, digest);
  if (kind !== "ok") throw new Error(`its content does not match ${digest}`);
}
