import { randomBytes } from "node:crypto";
import {
  chmod,
  lstat,
  mkdir,
  mkdtemp,
  readFile,
  rm,
  stat,
} from "node:fs/promises";
import { tmpdir } from "node:os";
import { isAbsolute, join } from "node:path";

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

/** Where a user's commands and local servers keep what they compile, so that each module is compiled once. */
export interface UserCache {
  readonly cacheDir: string;
  /** Authenticates the machine code in it. */
  readonly artifactKey: Uint8Array;
}

/** What lies in a cache and was used by whoever closes it. */
export type CacheUse = Pick<
  SweeperOptions,
  "compiledDir" | "directories" | "usedSince"
>;

/** The cache of a command. */
export interface CommandCache extends UserCache {
  /** Holds it to its bounds, or removes it where nothing can be kept. */
  readonly close: (use: CacheUse) => Promise<void>;
}

/** What it may hold before the least recently used goes: some twenty of the largest modules. */
const MAX_BYTES = 4 * 1024 ** 3;
/**
 * What was used within this time stays. A server notes every ten minutes what it uses; and whoever builds a
 * large module again and again fills the cache with each.
 */
const KEEP_MS = 15 * 60_000;
const KEY_BYTES = 32;
const PRIVATE_MODE = 0o700;

/** The cache of the user who runs a command; where he can have none, a new one that goes with the command. */
export async function openUserCache(
  env: Environment,
  clock: Clock,
): Promise<CommandCache> {
  const cache = await findUserCache(env);
  if (cache === null) return await openPassingCache();
  return {
    ...cache,
    async close(use) {
      await sweepOnce(
        { ...use, cacheDir: cache.cacheDir, maxBytes: MAX_BYTES },
        ...([clock, silentLogger, noMetrics, KEEP_MS] as const),
      );
    },
  };
}

/** A cache that is gone when it is closed. */
export async function openPassingCache(): Promise<CommandCache> {
  const cacheDir = await mkdtemp(join(tmpdir(), "function-wasm-"));
  return {
    ...{ cacheDir, artifactKey: randomBytes(KEY_BYTES) },
    close: () => rm(cacheDir, { recursive: true, force: true }),
  };
}

/**
 * `$XDG_CACHE_HOME/function-wasm`, by default below `~/.cache`, with a key that is made at first use;
 * `null` = nothing can be kept there.
 */
export async function findUserCache(
  env: Environment,
): Promise<UserCache | null> {
  try {
    const caches = await cachesOf(env);
    if (caches === null) return null;
    const cacheDir = join(caches, "function-wasm");
    const compiled = join(cacheDir, "compiled");
    await mkdir(compiled, { recursive: true, mode: PRIVATE_MODE });
    const stats = await lstat(compiled);
    if (!stats.isDirectory() || !isOurs(stats)) return null;
    await chmod(compiled, PRIVATE_MODE);
    return { cacheDir, artifactKey: await keyIn(compiled) };
  } catch {
    // A home that is read-only, or full.
    return null;
  }
}

async function cachesOf({
  HOME = "",
  XDG_CACHE_HOME = "",
}: Environment): Promise<string | null> {
  // The XDG specification says to ignore a relative path.
  if (isAbsolute(XDG_CACHE_HOME)) return XDG_CACHE_HOME;
  if (!isAbsolute(HOME)) return null;
  // Under sudo it may be that of the user, who could not use what root leaves there.
  return isOurs(await stat(HOME)) ? join(HOME, ".cache") : null;
}

function isOurs({ uid }: { readonly uid: number }): boolean {
  return uid === process.geteuid?.();
}

/** Holds the cache to its bounds while a server uses it. */
export function sweepUserCache(
  { cacheDir }: UserCache,
  use: CacheUse,
  clock: Clock,
  metrics: Pick<Metrics, "cacheSwept">,
): Sweeper {
  return startSweeper(
    { ...use, cacheDir, maxBytes: MAX_BYTES },
    // What a sweeper says is about flags, and there is none for this.
    ...([clock, silentLogger, metrics] as const),
  );
}

/** The key of a directory, which several processes may want to make at once. */
async function keyIn(directory: string): Promise<Uint8Array> {
  const file = join(directory, "key");
  const known = await readFile(file).catch(() => null);
  if (known?.length === KEY_BYTES) return known;
  try {
    // The first one counts, and is whole from the start. One that is not, as a full disk leaves it, goes.
    const exclusive = known === null;
    await writeFileAtomic(file, randomBytes(KEY_BYTES), { exclusive });
  } catch (thrown) {
    if (errnoOf(thrown) !== "EEXIST") throw thrown;
  }
  return await readFile(file);
}
