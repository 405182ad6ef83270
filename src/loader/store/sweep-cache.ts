import type { Stats } from "node:fs";
import { lstat, readdir, rmdir, unlink, lutimes } from "node:fs/promises";
import path from "node:path";
import type { Clock, Logger } from "../../common/ports.js";
import { INCREMENTAL_SUFFIX } from "../../util/cache-names.js";
import { errnoOf } from "../../common/errors.js";
import { isLeftover, isTemporary } from "../../util/atomic-file.js";
import { SWEEP_TARGET } from "./retention.js";

/** A directory of files that can be fetched or compiled again. */
export interface SweptDirectory {
  /** The directory's key in the report, such as `blob`. */
  readonly kind: string;
  /** An absolute path. */
  readonly directory: string;
  /** Whether to sweep its subdirectories too, as for `compiled/`. Default: false. */
  readonly recursive?: boolean;
}

export interface SweepOptions {
  readonly directories: readonly SweptDirectory[];
  /** The size limit for all directories together; 0 means unlimited. */
  readonly maxBytes: number;
  /** When this process last used a file, such as `sha256-…`, as Unix time in ms; 0 if never. */
  readonly lastUseOf: (fileName: string) => number;
  /** Files written, touched or used within this time are kept. Must be positive. */
  readonly keepMs: number;
  /**
   * The subdirectory that this process writes compiled code to. Other subdirectories are removed
   * after a day without writes. If `null` (unknown), all are kept.
   */
  readonly currentCompiledDir: string | null;
  readonly room?: RequiredSpace | undefined;
}

/** Space that a sweep must free below `maxBytes`, even if it has to evict files that are in use. */
export interface RequiredSpace {
  /** Returns the space to free, given the cached files and the size of the temporary files. */
  readonly bytes: (
    files: readonly FoundFile[],
    temporaryBytes: number,
  ) => number;
  /** Selects which of the remaining files may be evicted, in eviction order. */
  readonly evictInUse: (files: readonly FoundFile[]) => readonly FoundFile[];
}

export interface SweepReport {
  /** The remaining bytes, by directory kind. */
  readonly bytesByKind: Readonly<Record<string, number>>;
  /** The remaining bytes of all kinds, including temporary files. */
  readonly totalBytes: number;
  readonly removedFiles: number;
  readonly removedBytes: number;
}

const CACHED_PREFIX = "sha256-";
const DAY_MS = 86_400_000;
/** Some file systems store times in seconds. */
const TIME_RESOLUTION_MS = 1000;

export interface FoundFile {
  readonly kind: string;
  readonly name: string;
  readonly filePath: string;
  readonly sizeBytes: number;
  readonly mtimeMs: number;
  /** The last use by any process, as Unix time in ms. */
  readonly usedAtMs: number;
}

interface Listing {
  readonly files: readonly FoundFile[];
  /** The subdirectories of a recursive directory; they inherit its kind. */
  readonly subdirectories: readonly SweptDirectory[];
}

/**
 * Removes temporary files older than an hour and the unused directories of other engine versions.
 * If the cache still exceeds `maxBytes`, evicts the least recently used files until it is at 90% of
 * the limit. Files in use are kept, but incremental compilation caches only while they fit.
 *
 * Only files named `sha256-*` and `.tmp-*` are considered, and symbolic links are not followed.
 * Several processes may sweep concurrently. Files that cannot be removed are skipped. Never
 * rejects.
 */
export async function sweepCache(
  options: SweepOptions,
  clock: Clock,
  logger: Logger,
): Promise<SweepReport> {
  const nowMs = clock.nowMs();
  let removedFiles = 0;
  let removedBytes = 0;
  let temporaryBytes = 0;

  /** Returns whether the file no longer exists. */
  async function remove(file: FoundFile): Promise<boolean> {
    try {
      const stats = await lstat(file.filePath);
      // The file was used after it was listed.
      if (stats.mtimeMs !== file.mtimeMs) return false;
      await unlink(file.filePath);
      removedFiles += 1;
      removedBytes += file.sizeBytes;
      return true;
    } catch (error) {
      return isGone(error, file.filePath, logger);
    }
  }

  /** Stores a file's last use as its modification time, so that other processes see the use. */
  async function withLastUse(file: FoundFile): Promise<FoundFile> {
    const usedAtMs = Math.max(file.mtimeMs, options.lastUseOf(file.name));
    // The engine chooses among a repository's incremental files by their modification times.
    if (isIncremental(file) || usedAtMs - file.mtimeMs < TIME_RESOLUTION_MS)
      return { ...file, usedAtMs };
    const usedAtS = usedAtMs / 1000;
    await lutimes(file.filePath, usedAtS, usedAtS).catch((error: unknown) =>
      isGone(error, file.filePath, logger),
    );
    // Read the time back as the file system stored it, or `remove` would mistake it for a later
    // use.
    const stats = await statsOf(file.filePath, logger);
    return { ...file, usedAtMs, mtimeMs: stats?.mtimeMs ?? usedAtMs };
  }

  /** Lists the cache files in a directory, and removes leftover temporary files. */
  async function filesIn(
    swept: SweptDirectory,
    isOtherVersion = false,
  ): Promise<Listing> {
    const files: FoundFile[] = [];
    const subdirectories: SweptDirectory[] = [];
    for (const name of await namesIn(swept.directory, logger)) {
      const filePath = path.join(swept.directory, name);
      const stats = await statsOf(filePath, logger);
      if (stats?.isDirectory() === true && swept.recursive === true)
        subdirectories.push({ kind: swept.kind, directory: filePath });
      if (stats?.isFile() !== true) continue;
      const { mtimeMs, size: sizeBytes } = stats;
      const times = { mtimeMs, usedAtMs: mtimeMs };
      const file = { kind: swept.kind, name, filePath, sizeBytes, ...times };
      if (isLeftover(name, mtimeMs, nowMs)) await remove(file);
      else if (name.startsWith(CACHED_PREFIX))
        files.push(isOtherVersion ? file : await withLastUse(file));
      else if (isTemporary(name)) temporaryBytes += sizeBytes;
    }
    return { files, subdirectories };
  }

  /** Lists the files in one engine version's directory. An unused directory is emptied instead. */
  async function filesOfVersion(
    swept: SweptDirectory,
  ): Promise<readonly FoundFile[]> {
    // Read the directory's modification time first, because removing leftover temporary files
    // updates it.
    const stats = await statsOf(swept.directory, logger);
    const current = options.currentCompiledDir;
    const isCurrent =
      current === null || swept.directory === path.resolve(current);
    const { files } = await filesIn(swept, !isCurrent);
    if (isCurrent) return files;
    const times = [stats?.mtimeMs ?? nowMs, ...files.map((f) => f.mtimeMs)];
    if (times.some((timeMs) => nowMs - timeMs <= DAY_MS)) return files;
    const remaining: FoundFile[] = [];
    for (const file of files) if (!(await remove(file))) remaining.push(file);
    // This fails if the directory contains unrelated files, which must not be removed.
    await rmdir(swept.directory).catch((error: unknown) =>
      isGone(error, swept.directory, logger),
    );
    return remaining;
  }

  /** Evicts files to meet the size limit, and returns the files that remain. */
  async function makeRoom(
    files: readonly FoundFile[],
  ): Promise<readonly FoundFile[]> {
    const { keepMs, maxBytes, room } = options;
    let totalBytes = sizeOf(files);
    if (room) totalBytes += temporaryBytes + room.bytes(files, temporaryBytes);
    if (maxBytes === 0 || totalBytes <= maxBytes) return files;
    const remaining: FoundFile[] = [];
    const isInUse = (file: FoundFile) => nowMs - file.usedAtMs < keepMs;
    // A call reads a manifest before its module, which cannot run without it.
    const timeOf = ({ kind, usedAtMs }: FoundFile) =>
      kind === "manifest" ? usedAtMs + keepMs : usedAtMs;
    const ordered = files.toSorted(
      (a, b) =>
        Number(isInUse(a)) - Number(isInUse(b)) || timeOf(a) - timeOf(b),
    );
    for (const file of ordered) {
      const stays = isInUse(file)
        ? totalBytes <= maxBytes || !isIncremental(file)
        : totalBytes <= maxBytes * SWEEP_TARGET;
      if (stays || !(await remove(file))) remaining.push(file);
      else totalBytes -= file.sizeBytes;
    }
    if (room) return await evictInUse(remaining, totalBytes - maxBytes, room);
    if (totalBytes > maxBytes)
      logger.warn(
        { bytes: totalBytes, maxBytes },
        "cache exceeds --max-cache-size, but all remaining files are new or in use",
      );
    return remaining;
  }

  /**
   * Evicts in-use files, and returns the files that remain. Evicts nothing if the new file would
   * not fit anyway.
   */
  async function evictInUse(
    files: readonly FoundFile[],
    surplusBytes: number,
    room: RequiredSpace,
  ): Promise<readonly FoundFile[]> {
    if (surplusBytes <= 0) return files;
    const candidates = room.evictInUse(files);
    if (sizeOf(candidates) < surplusBytes) return files;
    const remaining = new Set(files);
    for (const file of candidates) {
      if (surplusBytes <= 0) break;
      if (!(await remove(file))) continue;
      remaining.delete(file);
      surplusBytes -= file.sizeBytes;
    }
    return [...remaining];
  }

  const files: FoundFile[] = [];
  for (const swept of options.directories) {
    const found = await filesIn(swept);
    files.push(...found.files);
    for (const subdirectory of found.subdirectories)
      files.push(...(await filesOfVersion(subdirectory)));
  }
  const remaining = await makeRoom(files);
  const bytesByKind = Object.fromEntries(
    options.directories.map(({ kind }) => [
      kind,
      sizeOf(remaining.filter((file) => file.kind === kind)),
    ]),
  );
  const totalBytes = sizeOf(remaining) + temporaryBytes;
  return { bytesByKind, totalBytes, removedFiles, removedBytes };
}

function isIncremental({ name }: FoundFile): boolean {
  return name.endsWith(INCREMENTAL_SUFFIX);
}

function sizeOf(files: readonly FoundFile[]): number {
  return files.reduce((bytes, { sizeBytes }) => bytes + sizeBytes, 0);
}

/** Returns no names if `directory` is not a directory or is a symbolic link. */
async function namesIn(
  directory: string,
  logger: Logger,
): Promise<readonly string[]> {
  const stats = await statsOf(directory, logger);
  if (stats?.isDirectory() !== true) return [];
  try {
    return await readdir(directory);
  } catch (error) {
    isGone(error, directory, logger);
    return [];
  }
}

async function statsOf(
  filePath: string,
  logger: Logger,
): Promise<Stats | null> {
  try {
    return await lstat(filePath);
  } catch (error) {
    isGone(error, filePath, logger);
    return null;
  }
}

/** Whether `error` is ENOENT. Logs any other error. */
function isGone(error: unknown, filePath: string, logger: Logger): boolean {
  const reason = errnoOf(error);
  if (reason === "ENOENT") return true;
  logger.debug({ path: filePath, reason }, "cannot sweep a cache path");
  return false;
}
