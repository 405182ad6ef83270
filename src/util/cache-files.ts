import { once } from "node:events";
import { createWriteStream } from "node:fs";
import { lstat, open, readdir, rename, rm, utimes } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Readable } from "node:stream";

import type { Digest } from "../common/ports.js";
import { READ_NO_FOLLOW } from "./open-flags.js";

const CHUNK_BYTES = 1024 * 1024;

export interface CacheFile {
  readonly name: string;
  /** The digest of the content, or of the module that it was compiled from. */
  readonly digest: Digest;
  readonly sizeBytes: number;
  readonly modifiedAtMs: number;
}

/** Access to the files of one cache, for copying them between processes. */
export interface CacheFiles {
  /** @param digests lists only the files of these modules, which is faster than listing all */
  list(digests?: ReadonlySet<Digest>): Promise<readonly CacheFile[]>;
  /** Null if the cache has no such file. */
  read(
    name: string,
  ): Promise<{ readonly stream: Readable; readonly sizeBytes: number } | null>;
  /**
   * Stores the output of `write` if it is valid for the file name.
   * @throws Error if it is invalid or the write fails; nothing is stored in that case
   */
  add(
    file: Pick<CacheFile, "modifiedAtMs" | "name">,
    write: (destination: NodeJS.WritableStream) => Promise<void>,
  ): Promise<void>;
}

/** Where a cache stores its files, and which of them may be copied. */
export interface CacheLayout {
  readonly directories: () => readonly string[];
  /** A new path in the directory that receives files. */
  readonly temporaryPath: () => string;
  /** Null for a name that may not be copied. */
  readonly digestOf: (name: string) => Digest | null;
  /** Rejects unless the file's content is valid for the name. */
  readonly verify: (filePath: string, name: string) => Promise<void>;
}

export function createCacheFiles(layout: CacheLayout): CacheFiles {
  const { digestOf, directories, temporaryPath, verify } = layout;
  return {
    async list(digests) {
      const files: CacheFile[] = [];
      for (const directory of directories())
        for (const name of await readdir(directory).catch(() => [])) {
          const digest = digestOf(name);
          if (digest === null || digests?.has(digest) === false) continue;
          const stats = await lstat(join(directory, name)).catch(() => null);
          // Earlier releases left an empty file for a failure.
          if (stats?.isFile() !== true || stats.size === 0) continue;
          const { mtimeMs: modifiedAtMs, size: sizeBytes } = stats;
          files.push({ name, digest, sizeBytes, modifiedAtMs });
        }
      return files;
    },

    async read(name) {
      if (digestOf(name) === null) return null;
      for (const directory of directories()) {
        const path = join(directory, name);
        const file = await open(path, READ_NO_FOLLOW).catch(() => null);
        const stats = await file?.stat().catch(() => null);
        if (file !== null && stats?.isFile() === true) {
          const stream = file.createReadStream({ highWaterMark: CHUNK_BYTES });
          return { stream, sizeBytes: stats.size };
        }
        await file?.close();
      }
      return null;
    },

    async add({ modifiedAtMs, name }, write) {
      if (digestOf(name) === null)
        throw new Error("expected the name of a cache file");
      const path = temporaryPath();
      // No fsync: a file that a crash truncates fails verification when it is loaded.
      const destination = createWriteStream(path, {
        flags: "wx",
        mode: 0o600,
        highWaterMark: CHUNK_BYTES,
      });
      try {
        await once(destination, "open");
        await write(destination);
        await verify(path, name);
        await utimes(path, modifiedAtMs / 1000, modifiedAtMs / 1000);
        await rename(path, join(dirname(path), name));
      } finally {
        destination.destroy();
        await rm(path, { force: true });
      }
    },
  };
}
