import { type BigIntStats, statSync } from "node:fs";
import { LRUCache } from "lru-cache";
import type { Clock, ModuleFile } from "../../../common/ports.js";
import { isUnchanged } from "../../store/hash-file.js";

/** Caches resolved paths, so that most requests need only one `stat`. */
export interface PathCache {
  /** The cached module if its file is unchanged; undefined if the path must be resolved again. */
  get(modulePath: string): ModuleFile | undefined;
  /**
   * @param absolutePath `modulePath` made absolute, with symbolic links not yet resolved
   * @param stats the state of the file when it was hashed
   */
  set(
    modulePath: string,
    absolutePath: string,
    stats: BigIntStats,
    module: ModuleFile,
  ): void;
}

const MAX_ENTRIES = 1024;
const TTL_MS = 1_000;
const STAT_OPTIONS = { bigint: true, throwIfNoEntry: false } as const;

interface Entry {
  readonly absolutePath: string;
  readonly stats: BigIntStats;
  readonly module: ModuleFile;
  readonly atMs: number;
}

/**
 * Creates a cache of up to 1024 paths.
 *
 * An entry is valid while its path resolves to the same, unchanged file. That check detects a
 * retargeted link, a new release, and a replaced or removed file. It does not detect a path that
 * now resolves to the same file differently: through a renamed parent directory, or a link
 * retargeted to a hard link outside --module-dir. In that case the content is still the content
 * that was admitted, and readers verify its digest. Only the cached file path can be out of date,
 * so entries expire after one second.
 */
export function createPathCache(clock: Clock): PathCache {
  const known = new LRUCache<string, Entry>({ max: MAX_ENTRIES });
  return {
    get(modulePath) {
      const entry = known.get(modulePath);
      if (entry === undefined) return undefined;
      const { atMs, module, absolutePath, stats } = entry;
      if (clock.monotonicMs() - atMs >= TTL_MS) return undefined;
      const now = statNow(absolutePath);
      return now !== undefined && isUnchanged(stats, now) ? module : undefined;
    },
    set(modulePath, absolutePath, stats, module) {
      const atMs = clock.monotonicMs();
      known.set(modulePath, { absolutePath, stats, module, atMs });
    },
  };
}

/** Follows symbolic links. Returns undefined if the file is missing or inaccessible. */
function statNow(absolutePath: string): BigIntStats | undefined {
  try {
    return statSync(absolutePath, STAT_OPTIONS);
  } catch {
    return undefined;
  }
}
