import { type BigIntStats, constants } from "node:fs";
import { open, readdir, stat } from "node:fs/promises";
import path from "node:path";

import { readUpTo } from "../../util/bounded-file.js";
import { asUtf8 } from "../../util/formats/utf8.js";

/**
 * One byte more than the 3 MiB limit for a signed file, which is enough to detect an oversized
 * file.
 */
const maxBytes = 3 * 1024 * 1024 + 1;

/** The directory to which signed manifests are delivered. */
export interface Inbox {
  /**
   * Lists the files that changed since the last scan (all files if `isAll`), and those that were
   * removed.
   */
  scan(isAll: boolean): Promise<{
    readonly changed: readonly string[];
    readonly gone: readonly string[];
  }>;
  /** Returns a file's contents, converted to UTF-8. */
  read(name: string): Promise<Uint8Array>;
}

/** The first scan reports every file as changed. */
export function createInbox(dir: string): Inbox {
  const seen = new Map<string, string>();
  return {
    async scan(isAll) {
      const names = (await readdir(dir)).filter(
        (name) => !name.startsWith("."),
      );
      const states = await Promise.all(
        names.map((name) => fingerprintOf(dir, name)),
      );
      const changed = names.filter((name, index) => {
        const state = states[index] ?? null;
        if (state === null || (!isAll && state === seen.get(name)))
          return false;
        seen.set(name, state);
        return true;
      });
      const existing = new Set(
        names.filter((_, index) => states[index] !== null),
      );
      const gone = [...seen.keys()].filter((name) => !existing.has(name));
      for (const name of gone) seen.delete(name);
      return { changed, gone };
    },

    async read(name) {
      const flags = constants.O_RDONLY | constants.O_NONBLOCK;
      const handle = await open(path.join(dir, name), flags);
      try {
        const { size } = await handle.stat();
        const found = await readUpTo(handle, Math.min(maxBytes, size + 1));
        // Do not transcode a truncated file: it must be refused for its size, not for its encoding.
        return found.length === maxBytes ? found : asUtf8(found);
      } finally {
        await handle.close();
      }
    },
  };
}

/**
 * Returns a fingerprint for change detection; null if the entry is not a regular file or was just
 * removed.
 */
async function fingerprintOf(
  dir: string,
  name: string,
): Promise<string | null> {
  let stats: BigIntStats;
  try {
    stats = await stat(path.join(dir, name), { bigint: true });
  } catch {
    return null;
  }
  if (!stats.isFile()) return null;
  const { ctimeNs, dev, ino, mtimeNs, size } = stats;
  return [dev, ino, size, mtimeNs, ctimeNs].join();
}
