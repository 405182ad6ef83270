import { createHmac, timingSafeEqual } from "node:crypto";
import { mkdir, readFile, utimes } from "node:fs/promises";
import { join } from "node:path";

import type { PrecompiledVariant, CpuTarget } from "../../../engine/index.js";
import { findModuleFile } from "../../../loader/index.js";
import type { Clock, Digest } from "../../../common/ports.js";
import type { UserCache } from "../../../runtime/user-cache.js";
import { writeFileAtomic } from "../../../util/atomic-file.js";
import { unboundedScope } from "../../common/scope.js";

/**
 * Caches precompiled (AOT) code in the user's cache, so that publishing a module again, or to
 * another repository, does not recompile it.
 */
export interface PrecompiledCache {
  /** Returns the cached code if it is complete and unmodified, otherwise `null`. Never rejects. */
  find(key: CodeCacheKey): Promise<readonly PrecompiledVariant[] | null>;
  /** Stores a copy of the precompiled code. Never rejects. */
  store(
    key: CodeCacheKey,
    compiled: readonly PrecompiledVariant[],
  ): Promise<void>;
}

/** The cache key. */
export interface CodeCacheKey {
  /** The digest of the module's bytes. */
  readonly module: Digest;
  readonly cpu: CpuTarget;
  /** As in {@link AotCompiler.compile}. */
  readonly maySnapshot: boolean;
}

/** Opens the cache. Its directory is created on the first write. */
export function openPrecompiledCache(
  { artifactKey, cacheDir }: UserCache,
  clock: Clock,
): PrecompiledCache {
  /** Entries are named like compiled artifacts, so the same cache sweep evicts both. */
  function pathsOf({ cpu, maySnapshot, module }: CodeCacheKey): EntryPaths {
    const directory = join(cacheDir, "compiled", cpu.compatibilityHash);
    const name = `${module.replace(":", "-")}.packed${maySnapshot ? "" : "-plain"}`;
    return { directory, record: join(directory, name) };
  }

  /**
   * Computes an entry's MAC. Cached code is later signed and published, so it must not come from
   * another writer.
   */
  function macOf({ record }: EntryPaths, text: string): Buffer {
    return createHmac("sha256", artifactKey)
      .update(`${record}\0${text}`)
      .digest();
  }

  return {
    async find(key) {
      const paths = pathsOf(key);
      try {
        const [text = "", mac = ""] = (
          await readFile(paths.record, "utf8")
        ).split("\n");
        const expected = macOf(paths, text);
        const given = Buffer.from(mac, "hex");
        if (given.length !== expected.length) return null;
        if (!timingSafeEqual(given, expected)) return null;
        const cached = JSON.parse(text) as readonly CachedFile[];
        const now = new Date(clock.nowMs());
        for (const { code, digest } of cached) {
          if ((await digestOf(code.packedPath)) !== digest) return null;
          // Update the modification time, because cache sweeps keep recently used files.
          await utimes(code.packedPath, now, now);
        }
        return cached.map(({ code }) => code);
      } catch {
        return null;
      }
    },

    async store(key, compiled) {
      const paths = pathsOf(key);
      try {
        await mkdir(paths.directory, { recursive: true, mode: 0o700 });
        const cached: CachedFile[] = [];
        for (const code of compiled) {
          const packedPath = `${paths.record}.${code.variant}`;
          const digest = await digestOf(code.packedPath);
          await writeFileAtomic(packedPath, await readFile(code.packedPath), {
            fsync: "none",
          });
          cached.push({ digest, code: { ...code, packedPath } });
        }
        const text = JSON.stringify(cached);
        const mac = macOf(paths, text).toString("hex");
        await writeFileAtomic(paths.record, `${text}\n${mac}`, {
          fsync: "none",
        });
      } catch {
        // Caching is best effort: the next run compiles again.
      }
    },
  };
}

interface EntryPaths {
  readonly directory: string;
  /** The file that lists the entry's code files. */
  readonly record: string;
}

interface CachedFile {
  readonly code: PrecompiledVariant;
  /** The digest of the packed file. */
  readonly digest: Digest;
}

async function digestOf(file: string): Promise<Digest> {
  return (await findModuleFile(file, Infinity, unboundedScope())).digest;
}
