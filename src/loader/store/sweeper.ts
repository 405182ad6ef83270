import path from "node:path";
import { lstat, readdir, unlink } from "node:fs/promises";
import { errorText, errnoOf } from "../../common/errors.js";
import type { Clock, Digest, Logger, Metrics } from "../../common/ports.js";
import { type Room, sweepCache, type SweptDirectory } from "./sweep-cache.js";

/** What is kept on disk, and how much of it may be. */
export interface SweeperOptions {
  readonly cacheDir: string;
  /** Where the loader writes to at the moment. */
  readonly directories: () => readonly SweptDirectory[];
  /** 0 = no bound. */
  readonly maxBytes: number;
  /** Where the engine writes artifacts to; they count, too. `null` = unknown, and those of no engine are too old. */
  readonly compiledDir: string | null;
  /** What was used since a time of the monotonic clock. */
  readonly usedSince: (atMs: number) => Iterable<Digest>;
  /** By default a sweep makes no room, and keeps everything that is in use. */
  readonly room?: Room;
}

/** Sweeps the caches now and then. */
export interface Sweeper {
  /**
   * Stops, and marks what was used lately for the next process to see. A sweep under way ends by
   * itself. Never rejects.
   */
  close(): Promise<void>;
}

const EVERY_MS = 600_000;
/** What was used within this time counts as in use: a step that is pinned to it may go on offline. */
export const KEEP_MS = 3_600_000;

/** Sweeps at once, and then every ten minutes. Nothing waits for it. */
export function startSweeper(
  options: SweeperOptions,
  clock: Clock,
  logger: Logger,
  metrics: Pick<Metrics, "cacheSwept">,
): Sweeper {
  const sweep = (maxBytes: number) =>
    sweepOnce({ ...options, maxBytes }, clock, logger, metrics);
  const timer = setInterval(() => void sweep(options.maxBytes), EVERY_MS);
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
 * Sweeps the caches. Never rejects.
 * @param keepMs what was used within this time stays
 * @returns the bytes that are left, with temporary files; null = the sweep failed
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
    // A download waits for a sweep that makes room, and these do not count towards the limit.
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

/** What the names of all files of one module start with, from its digest or from such a name. */
export function namePrefixOf(digestOrName: string): string {
  return digestOrName.slice(0, NAME_CHARS).replace(":", "-");
}

const UNBOUNDED = 0;
/** An artifact may have a variant behind the digest. */
const NAME_CHARS = "sha256-".length + 64;

/** Pointers and proofs are small, and whoever names references makes them. */
const MAX_RECORDS = 20_000;
/** At once; the loop that everybody shares has its turn in between. */
const BATCH = 64;
const RECORD_NAME = /^[0-9a-f]{64}(?:\.json)?$/u;

/**
 * Removes the records of a directory that were written or used the longest time ago, until there
 * are at most 20,000. Never rejects.
 * @returns how many were removed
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
    // Another process may be sweeping, too; the next sweep is in ten minutes.
    const reason = errnoOf(error);
    if (reason !== "ENOENT")
      logger.debug({ path: directory, reason }, "cannot sweep records");
    return 0;
  }
}
