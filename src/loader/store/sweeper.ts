import path from "node:path";
import { lstat, readdir, unlink } from "node:fs/promises";
import { errorText, errnoOf } from "../../common/errors.js";
import type { Clock, Digest, Logger, Metrics } from "../../common/ports.js";
import {
  type RequiredSpace,
  sweepCache,
  type SweptDirectory,
} from "./sweep-cache.js";

/** The cache directories to sweep, and their size limit. */
export interface SweeperOptions {
  readonly cacheDir: string;
  /** The directories that the loader currently writes to. */
  readonly directories: () => readonly SweptDirectory[];
  /** 0 means unlimited. */
  readonly maxBytes: number;
  /**
   * The engine's directory for compiled artifacts, which count towards the limit. If `null`
   * (unknown), no engine version's directory is treated as obsolete.
   */
  readonly compiledDir: string | null;
  /** The digests used since `atMs` on the monotonic clock. */
  readonly usedSince: (atMs: number) => Iterable<Digest>;
  /** Space to free for a new file. By default, a sweep keeps every file that is in use. */
  readonly room?: RequiredSpace;
}

/** Sweeps the caches periodically. */
export interface Sweeper {
  /**
   * Stops sweeping, and touches recently used files so that the next process keeps them. A running
   * sweep is left to finish. Never rejects.
   */
  close(): Promise<void>;
}

const SWEEP_INTERVAL_MS = 600_000;
/**
 * Content used within this time is treated as in use, so that a step pinned to it keeps working
 * offline.
 */
export const KEEP_MS = 3_600_000;

/** Sweeps in the background, immediately and then every ten minutes. */
export function startSweeper(
  options: SweeperOptions,
  clock: Clock,
  logger: Logger,
  metrics: Pick<Metrics, "cacheSwept">,
): Sweeper {
  const sweep = (maxBytes: number) =>
    sweepOnce({ ...options, maxBytes }, clock, logger, metrics);
  const timer = setInterval(
    () => void sweep(options.maxBytes),
    SWEEP_INTERVAL_MS,
  );
  timer.unref();
  void sweep(options.maxBytes);
  return {
    async close() {
      clearInterval(timer);
      await sweep(UNBOUNDED);
    },
  };
}

/**
 * Sweeps the caches once. Never rejects.
 * @param keepMs content used within this time is kept
 * @returns the remaining bytes, including temporary files, or null if the sweep failed
 */
export async function sweepOnce(
  {
    cacheDir,
    compiledDir,
    directories,
    maxBytes,
    room,
    usedSince,
  }: SweeperOptions,
  clock: Clock,
  logger: Logger,
  metrics: Pick<Metrics, "cacheSwept">,
  keepMs = KEEP_MS,
): Promise<number | null> {
  try {
    const used = new Set(
      [...usedSince(clock.monotonicMs() - keepMs)].map(namePrefixOf),
    );
    const { bytesByKind, removedBytes, removedFiles, totalBytes } =
      await sweepCache(
        {
          directories: [
            ...directories(),
            {
              kind: "compiled-disk",
              directory: path.join(cacheDir, "compiled"),
              recursive: true,
            },
          ],
          maxBytes,
          inUse: (fileName) => used.has(namePrefixOf(fileName)),
          keepMs,
          currentCompiledDir: compiledDir,
          room,
        },
        clock,
        logger,
      );
    // Skip access records and tag resolutions when freeing space: a download is waiting, and they
    // do not count towards the limit.
    for (const name of room ? [] : ["access", "refs"])
      await sweepRecords(path.join(cacheDir, name), logger);
    for (const kind of ["blob", "compiled-disk"] as const) {
      const bytes = bytesByKind[kind];
      if (bytes !== undefined) metrics.cacheSwept(kind, bytes);
    }
    if (removedFiles > 0)
      logger.info({ removedBytes, removedFiles }, "cache swept");
    return totalBytes;
  } catch (thrown) {
    logger.error({ reason: errorText(thrown) }, "cannot sweep the cache");
    return null;
  }
}

/**
 * Returns the file name prefix shared by all files of one module, given its digest or one of its
 * file names.
 */
export function namePrefixOf(digestOrName: string): string {
  return digestOrName.slice(0, NAME_CHARS).replace(":", "-");
}

const UNBOUNDED = 0;
/** A compiled artifact's name may have a variant suffix after the digest. */
const NAME_CHARS = "sha256-".length + 64;

/**
 * Cached tag resolutions and access records are small, but any tenant can create more by using new
 * references.
 */
const MAX_RECORDS = 20_000;
/** The number of concurrent `lstat` calls. The event loop runs between batches. */
const BATCH = 64;
const RECORD_NAME = /^[0-9a-f]{64}(?:\.json)?$/u;

/**
 * Removes the least recently written or used records from a directory until at most 20,000 remain.
 * Never rejects.
 * @returns the number of records removed
 */
export async function sweepRecords(
  directory: string,
  logger: Logger,
  maxRecords = MAX_RECORDS,
): Promise<number> {
  try {
    const names = (await readdir(directory)).filter((name) =>
      RECORD_NAME.test(name),
    );
    const surplus = names.length - maxRecords;
    if (surplus <= 0) return 0;
    const records: { filePath: string; mtimeMs: number }[] = [];
    for (let at = 0; at < names.length; at += BATCH) {
      const batch = names.slice(at, at + BATCH).map(async (name) => {
        const filePath = path.join(directory, name);
        return { filePath, mtimeMs: (await lstat(filePath)).mtimeMs };
      });
      records.push(...(await Promise.all(batch)));
    }
    records.sort((a, b) => a.mtimeMs - b.mtimeMs);
    for (const { filePath } of records.slice(0, surplus))
      await unlink(filePath);
    return surplus;
  } catch (error) {
    // Another process may be sweeping too. The next sweep retries in ten minutes.
    const reason = errnoOf(error);
    if (reason !== "ENOENT")
      logger.debug({ path: directory, reason }, "cannot sweep records");
    return 0;
  }
}
