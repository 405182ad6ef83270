import { type BigIntStats, constants } from "node:fs";
import { open, readdir, stat } from "node:fs/promises";
import path from "node:path";

import { readUpTo } from "../../util/bounded-file.js";
import { asUtf8 } from "../../util/utf8.js";

/** A carrier may have 3 MiB; one byte more is enough to see that it has too many. */
const maxBytes = 3 * 1024 * 1024 + 1;

/** The files that are delivered to a host. */
export interface Inbox {
  /** Those that are others than at the last look, or all of them, and those that are gone. */
  look(isAll: boolean): Promise<{
    readonly changed: readonly string[];
    readonly gone: readonly string[];
  }>;
  /** Its text as bytes of UTF-8. */
  read(name: string): Promise<Uint8Array>;
}

/** Nothing was looked at yet. */
export function createInbox(dir: string): Inbox {
  const seen = new Map<string, string>();
  return {
    async look(isAll) {
      const names = (await readdir(dir)).filter(
        (name) => !name.startsWith("."),
      );
      const states = await Promise.all(names.map((name) => stateOf(dir, name)));
      const changed = names.filter((name, index) => {
        const state = states[index] ?? null;
        if (state === null || (!isAll && state === seen.get(name)))
          return false;
        seen.set(name, state);
        return true;
      });
      const there = new Set(names.filter((_, index) => states[index] !== null));
      const gone = [...seen.keys()].filter((name) => !there.has(name));
      for (const name of gone) seen.delete(name);
      return { changed, gone };
    },

    async read(name) {
      const flags = constants.O_RDONLY | constants.O_NONBLOCK;
      const handle = await open(path.join(dir, name), flags);
      try {
        const { size } = await handle.stat();
        const found = await readUpTo(handle, Math.min(maxBytes, size + 1));
        // Half of a text would have another fault than its length.
        return found.length === maxBytes ? found : asUtf8(found);
      } finally {
        await handle.close();
      }
    },
  };
}

/** Tells a file from what it was; null for what is no file, or has just gone. */
async function stateOf(dir: string, name: string): Promise<string | null> {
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
