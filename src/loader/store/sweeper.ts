import path from "node:path";
import { errorText } from "../../common/errors.js";
import type { Clock, Logger, Metrics } from "../../common/ports.js";
import type { DigestUse } from "../cache/use-log.js";
import { KEEP_MS, sweepRecords } from "./retention.js";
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
  /** This process's uses of content since `atMs` on the monotonic clock. */
  readonly usesSince: (atMs: number) => Iterable<DigestUse>;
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
    usesSince,
  }: SweeperOptions,
  clock: Clock,
  logger: Logger,
  metrics: Pick<Metrics, "cacheSwept">,
  keepMs = KEEP_MS,
): Promise<number | null> {
  try {
    const originMs = clock.nowMs() - clock.monotonicMs();
    const lastUses = new Map<string, number>();
    for (const { atMs, digest } of usesSince(-Infinity)) {
      const name = namePrefixOf(digest);
      lastUses.set(name, Math.max(lastUses.get(name) ?? 0, originMs + atMs));
    }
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
          lastUseOf: (fileName) => lastUses.get(namePrefixOf(fileName)) ?? 0,
          keepMs,
          currentCompiledDir: compiledDir,
          room,
        },
        clock,
        logger,
      );
    // Skip records when freeing space: a download is waiting, and they do not count towards the
    // limit.
    if (room === undefined)
      for (const kind of ["access", "refs", "signatures"] as const)
        await sweepRecords(cacheDir, kind, clock.nowMs(), logger);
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
