import { lstat, lutimes, readdir, readFile } from "node:fs/promises";
import path from "node:path";

import pLimit from "p-limit";

import { errnoOf } from "../../common/errors.js";
import type { Digest } from "../../common/ports.js";
import { temporaryName, writeFileAtomic } from "../../util/atomic-file.js";
import { type CacheFiles, createCacheFiles } from "../../util/cache-files.js";
import { READ_NO_FOLLOW } from "../../util/open-flags.js";
import { digestOf } from "../chunks.js";
import { openCacheDir } from "./cache-dir.js";
import { verifyFile } from "./verified-file.js";

/** A small cache file: an access record, a tag resolution, a signature or a manifest. */
interface CacheRecord {
  /** The path below the cache directory. */
  readonly name: string;
  readonly modifiedAtMs: number;
  readonly content: Buffer;
}

/**
 * The files with which the loader resolves modules while their registry is unreachable, for copying
 * them to a replica. Access records are valid only in a process with the same artifact key.
 */
export interface DownloadCache {
  /** Modules and layers. */
  readonly blobs: CacheFiles;
  /**
   * Reads records, smallest first, so that one tenant's large manifests cannot displace the others.
   * @param maxBytes the limit for their names and contents together
   */
  readRecords(maxBytes: number): Promise<CacheRecord[]>;
  /**
   * Stores a record unless it exists, and returns whether it did.
   * @throws Error if the record is invalid or the write fails
   */
  addRecord(record: CacheRecord): Promise<boolean>;
}

const RECORD_DIRECTORIES = ["access", "refs", "signatures", "manifests"];
const RECORD_NAME =
  /^(?:access\/[0-9a-f]{64}|(?:refs|signatures)\/[0-9a-f]{64}\.json|manifests\/sha256-[0-9a-f]{64})$/u;
const BLOB_NAME = /^sha256-(?<hex>[0-9a-f]{64})$/u;
const MAX_CONCURRENT_READS = 16;

/** Returns the digest in the file name of a blob or manifest, or null for any other name. */
export function digestOfBlob(name: string): Digest | null {
  const hex = BLOB_NAME.exec(name)?.groups?.["hex"];
  return hex === undefined ? null : `sha256:${hex}`;
}

/** @throws LoaderError cache-unwritable if a directory cannot be opened */
export function openDownloadCache(cacheDir: string): DownloadCache {
  const blobDir = openCacheDir(cacheDir, "blobs");
  for (const name of RECORD_DIRECTORIES) openCacheDir(cacheDir, name);
  return {
    blobs: createCacheFiles({
      directories: () => [blobDir],
      temporaryPath: () => path.join(blobDir, temporaryName()),
      digestOf: digestOfBlob,
      verify: verifyBlob,
    }),
    readRecords: (maxBytes) => readRecords(cacheDir, maxBytes),
    addRecord: (record) => addRecord(cacheDir, record),
  };
}

async function verifyBlob(filePath: string, name: string): Promise<void> {
  const digest = name.replace("-", ":") as Digest;
  const { kind } = await verifyFile(filePath, digest, Infinity, () => null);
  if (kind !== "ok") throw new Error(`its content does not match ${digest}`);
}

async function readRecords(
  cacheDir: string,
  maxBytes: number,
): Promise<CacheRecord[]> {
  const limit = pLimit(MAX_CONCURRENT_READS);
  const names: string[] = [];
  for (const directory of RECORD_DIRECTORIES)
    for (const name of await readdir(path.join(cacheDir, directory)))
      names.push(`${directory}/${name}`);
  // A sweep may remove a file at any time.
  const files = await limit.map(
    names.filter((name) => RECORD_NAME.test(name)),
    async (name) => {
      const stats = await lstat(path.join(cacheDir, name)).catch(() => null);
      return stats?.isFile() === true ? [{ name, stats }] : [];
    },
  );
  let totalBytes = 0;
  const chosen = files
    .flat()
    .sort((a, b) => a.stats.size - b.stats.size)
    .filter(({ name, stats }) => {
      totalBytes += name.length + stats.size;
      return totalBytes <= maxBytes;
    });
  const records = await limit.map(chosen, async ({ name, stats }) => {
    const content = await readFile(path.join(cacheDir, name), {
      flag: READ_NO_FOLLOW,
    }).catch(() => null);
    return content ? [{ name, modifiedAtMs: stats.mtimeMs, content }] : [];
  });
  return records.flat();
}

async function addRecord(
  cacheDir: string,
  { content, modifiedAtMs, name }: CacheRecord,
): Promise<boolean> {
  if (!RECORD_NAME.test(name))
    throw new Error("expected the name of a cache record");
  const digest = digestOfBlob(path.basename(name));
  if (digest !== null && digest !== digestOf(content))
    throw new Error(`its content does not match ${digest}`);
  const filePath = path.join(cacheDir, name);
  try {
    // No fsync: a record that a crash truncates is ignored when it is read.
    await writeFileAtomic(filePath, content, {
      exclusive: true,
      fsync: "none",
    });
  } catch (thrown) {
    if (errnoOf(thrown) === "EEXIST") return false;
    throw thrown;
  }
  await lutimes(filePath, modifiedAtMs / 1000, modifiedAtMs / 1000);
  return true;
}
