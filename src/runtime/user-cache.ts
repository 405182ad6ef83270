import { randomBytes } from "node:crypto";
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";

import type { Environment } from "../config/config.js";
import { errnoOf } from "../common/errors.js";
import {
  startSweeper,
  sweepOnce,
  type Sweeper,
  type SweeperOptions,
} from "../loader/index.js";
import type { Clock, Metrics } from "../common/ports.js";
import { writeFileAtomic } from "../util/atomic-file.js";
import { noMetrics, silentLogger } from "./noop.js";
import { openUserCacheDir, unusableCacheWarning } from "./user-cache-dir.js";

/**
 * The per-user cache that commands and local servers share, so that each module is compiled once.
 */
export interface UserCache {
  readonly cacheDir: string;
  /** Authenticates the compiled code in the cache. */
  readonly artifactKey: Uint8Array;
}

/** The cache's directories, and the entries that this process used. */
export type CacheUse = Pick<
  SweeperOptions,
  "compiledDir" | "directories" | "usesSince"
>;

export interface CommandCache extends UserCache {
  /**
   * Evicts entries until the cache is within its size limit, or deletes the cache if it is
   * temporary.
   */
  readonly close: (use: CacheUse) => Promise<void>;
}

/**
 * The size above which least recently used entries are evicted. Fits about twenty of the largest
 * modules.
 */
const MAX_BYTES = 4 * 1024 ** 3;
/**
 * Entries used within this time are never evicted. The value exceeds the ten-minute interval at
 * which a server marks its entries as used, but is kept short because each rebuild of a large
 * module adds an entry.
 */
const KEEP_MS = 15 * 60_000;
const KEY_BYTES = 32;

/** Opens the user's cache, or a temporary one if the user has no usable cache directory. */
export async function openUserCache(
  env: Environment,
  clock: Clock,
  warn?: (message: string) => void,
): Promise<CommandCache> {
  const cache = await findUserCache(env, warn);
  if (cache === null) return await openTemporaryCache();
  return {
    ...cache,
    async close(use) {
      await sweepOnce(
        { ...use, cacheDir: cache.cacheDir, maxBytes: MAX_BYTES },
        clock,
        silentLogger,
        noMetrics,
        KEEP_MS,
      );
    },
  };
}

/** Opens a cache that is deleted when it is closed. */
export async function openTemporaryCache(): Promise<CommandCache> {
  const cacheDir = await mkdtemp(join(tmpdir(), "function-wasm-"));
  return {
    cacheDir,
    artifactKey: randomBytes(KEY_BYTES),
    close: () => rm(cacheDir, { recursive: true, force: true }),
  };
}

/**
 * Opens the user's cache, and generates its artifact key on first use. Warns and returns `null`
 * if the directory is unusable.
 */
export async function findUserCache(
  env: Environment,
  warn?: (message: string) => void,
): Promise<UserCache | null> {
  try {
    const compiled = await openUserCacheDir(env, "compiled");
    const artifactKey = await readOrCreateKey(compiled);
    return { cacheDir: dirname(compiled), artifactKey };
  } catch (thrown) {
    warn?.(unusableCacheWarning(thrown));
    return null;
  }
}

/** Keeps the user cache within its size limit while a server uses it. */
export function sweepUserCache(
  { cacheDir }: UserCache,
  use: CacheUse,
  clock: Clock,
  metrics: Pick<Metrics, "cacheSwept">,
): Sweeper {
  return startSweeper(
    { ...use, cacheDir, maxBytes: MAX_BYTES },
    // The sweeper's log messages refer to flags that do not apply to this cache.
    clock,
    silentLogger,
    metrics,
  );
}

/** Reads or creates the directory's artifact key. Several processes may do so concurrently. */
async function readOrCreateKey(directory: string): Promise<Uint8Array> {
  const file = join(directory, "key");
  const existing = await readFile(file).catch(() => null);
  if (existing?.length === KEY_BYTES) return existing;
  try {
    // The write is atomic and the first writer wins. A truncated key, as left by a full disk, is
    // replaced.
    const exclusive = existing === null;
    await writeFileAtomic(file, randomBytes(KEY_BYTES), { exclusive });
  } catch (thrown) {
    if (errnoOf(thrown) !== "EEXIST") throw thrown;
  }
  return await readFile(file);
}
