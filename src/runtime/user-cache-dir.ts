/** Locates the user's cache: `$XDG_CACHE_HOME/function-wasm`, by default under `~/.cache`. */
import { chmod, lstat, mkdir, stat } from "node:fs/promises";
import { isAbsolute, join } from "node:path";

import { errorText, escaped } from "../common/errors.js";
import type { Environment } from "../config/config.js";

const PRIVATE_MODE = 0o700;

/**
 * Returns a directory of the cache that only this user can access, and creates it if necessary.
 * @throws Error if the cache is unusable, for example because it is read-only
 */
export async function openUserCacheDir(
  env: Environment,
  name: string,
): Promise<string> {
  const directory = join(await cacheHome(env), "function-wasm", name);
  await mkdir(directory, { recursive: true, mode: PRIVATE_MODE });
  const stats = await lstat(directory);
  if (!stats.isDirectory()) throw new Error(`${directory} is a symbolic link`);
  requireOwner(stats, directory);
  await chmod(directory, PRIVATE_MODE);
  return directory;
}

export function unusableCacheWarning(cause: unknown): string {
  return `the cache is unusable, so the next command repeats this one's work: ${escaped(errorText(cause), 1000)}; set XDG_CACHE_HOME to a directory that you own`;
}

async function cacheHome({
  HOME = "",
  XDG_CACHE_HOME = "",
}: Environment): Promise<string> {
  // The XDG specification requires ignoring a relative path.
  if (isAbsolute(XDG_CACHE_HOME)) return XDG_CACHE_HOME;
  if (!isAbsolute(HOME)) throw new Error("HOME is not set to an absolute path");
  // Under sudo, HOME may belong to the invoking user, who could not use root-owned files there.
  requireOwner(await stat(HOME), `HOME (${HOME})`);
  return join(HOME, ".cache");
}

function requireOwner({ uid }: { readonly uid: number }, name: string): void {
  if (uid !== process.geteuid?.())
    throw new Error(`${name} belongs to another user`);
}
