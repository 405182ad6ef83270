/**
 * What is in use comes first. Sweeps and the peer copy keep files in the order of their last use,
 * and remove none for its age alone. A call marks every file that it depends on as used, so the
 * files of one release stay together.
 */
import { lstat, readdir, rm } from "node:fs/promises";
import path from "node:path";

import { errnoOf } from "../../common/errors.js";
import type { Logger } from "../../common/ports.js";
import { MAX_IMAGE_MANIFEST_BYTES } from "../limits.js";

/** A module that was used within this time is in use. */
export const KEEP_MS = 3_600_000;
/**
 * Records are in use for longer than their module, because their times are less exact, and a module
 * cannot run without them.
 */
export const RECORD_KEEP_MS = 2 * KEEP_MS;
/** A full cache is reduced to this share of its limit, so that not every write needs a sweep. */
export const SWEEP_TARGET = 0.9;
/** Any tenant can create more records by using new references. */
export const MAX_RECORDS = 20_000;

const MiB = 1024 * 1024;
const DISK_BLOCK_BYTES = 4096;
/** The number of concurrent `lstat` calls. The event loop runs between batches. */
const BATCH = 64;
const JSON_NAME = /^[0-9a-f]{64}\.json$/u;
const SMALL = {
  maxFileBytes: DISK_BLOCK_BYTES,
  maxBytes: MAX_RECORDS * DISK_BLOCK_BYTES,
};

/** The directories of records, with their file names and limits. */
export const RECORD_KINDS = {
  access: { pattern: /^[0-9a-f]{64}$/u, ...SMALL },
  refs: { pattern: JSON_NAME, ...SMALL },
  signatures: {
    pattern: JSON_NAME,
    maxFileBytes: 4 * MiB,
    maxBytes: 128 * MiB,
  },
  manifests: {
    pattern: /^sha256-[0-9a-f]{64}$/u,
    maxFileBytes: MAX_IMAGE_MANIFEST_BYTES,
    // They count towards --max-cache-size instead.
    maxBytes: Infinity,
  },
} as const;

export type RecordKind = keyof typeof RECORD_KINDS;

export interface StoredRecord {
  readonly kind: RecordKind;
  readonly name: string;
  readonly sizeBytes: number;
  /** Unix time in ms. */
  readonly usedAtMs: number;
}

/** The disk space that a record occupies. */
export function diskBytesOf({
  sizeBytes,
}: Pick<StoredRecord, "sizeBytes">): number {
  return DISK_BLOCK_BYTES * Math.ceil((sizeBytes || 1) / DISK_BLOCK_BYTES);
}

/**
 * Returns the most important records that fit into `maxBytes`, in that order. Records in use come
 * first, from the smallest, so that one tenant's large records cannot displace the others. The rest
 * follow by last use.
 */
export function recordsToKeep(
  records: readonly StoredRecord[],
  maxBytes: number,
  bytesOf: (record: StoredRecord) => number,
  nowMs: number,
): StoredRecord[] {
  const rankOf = (record: StoredRecord): number =>
    nowMs - record.usedAtMs < RECORD_KEEP_MS
      ? diskBytesOf(record)
      : Number.MAX_SAFE_INTEGER;
  let totalBytes = 0;
  return records
    .toSorted((a, b) => rankOf(a) - rankOf(b) || b.usedAtMs - a.usedAtMs)
    .filter((record) => (totalBytes += bytesOf(record)) <= maxBytes);
}

/** Lists the record files with these names, or else all of them, until `signal` is aborted. */
export async function listRecords(
  cacheDir: string,
  kind: RecordKind,
  only?: Iterable<string>,
  signal?: AbortSignal,
): Promise<StoredRecord[]> {
  const directory = path.join(cacheDir, kind);
  const names = [...(only ?? (await readdir(directory).catch(() => [])))];
  const records: StoredRecord[] = [];
  async function add(name: string): Promise<void> {
    if (!RECORD_KINDS[kind].pattern.test(name)) return;
    // A sweep may remove a file at any time.
    const stats = await lstat(path.join(directory, name)).catch(() => null);
    if (stats?.isFile() !== true) return;
    const { mtimeMs: usedAtMs, size: sizeBytes } = stats;
    records.push({ kind, name, sizeBytes, usedAtMs });
  }
  for (let at = 0; at < names.length && !signal?.aborted; at += BATCH)
    await Promise.all(names.slice(at, at + BATCH).map(add));
  return records;
}

/** Removes the least important records of a directory that exceeds its limit. Never rejects. */
export async function sweepRecords(
  cacheDir: string,
  kind: RecordKind,
  nowMs: number,
  logger: Logger,
  maxBytes = RECORD_KINDS[kind].maxBytes,
): Promise<void> {
  const directory = path.join(cacheDir, kind);
  try {
    const names = await readdir(directory);
    if (names.length * RECORD_KINDS[kind].maxFileBytes <= maxBytes) return;
    const records = await listRecords(cacheDir, kind, names);
    const totalBytes = records.reduce((sum, one) => sum + diskBytesOf(one), 0);
    if (totalBytes <= maxBytes) return;
    const kept = new Set(
      recordsToKeep(records, SWEEP_TARGET * maxBytes, diskBytesOf, nowMs),
    );
    // `force`, because another process may be sweeping too.
    for (const record of records)
      if (!kept.has(record))
        await rm(path.join(directory, record.name), { force: true });
  } catch (error) {
    const reason = errnoOf(error);
    if (reason !== "ENOENT")
      logger.debug({ path: directory, reason }, "cannot sweep records");
  }
}
