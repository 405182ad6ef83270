/** Copies the CLI's adapters to the user's cache, because a builder installs its tools beside itself. */
import { readFileSync } from "node:fs";
import {
  mkdir,
  mkdtemp,
  readdir,
  realpath,
  rm,
  stat,
  utimes,
} from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";

import type { Clock } from "../../../common/ports.js";
import type { Environment } from "../../../config/config.js";
import {
  openUserCacheDir,
  unusableCacheWarning,
} from "../../../runtime/user-cache-dir.js";
import { writeFileAtomic } from "../../../util/atomic-file.js";
import type { Print } from "../../common/exit-code.js";
import { adapterOf, isAdapterSource } from "../init/adapter.js";
import { type NewFile, readTemplate } from "../init/template.js";
import { withLock } from "./lock.js";
import { warningText } from "../../common/diagnostics.js";

/** An adapter is evicted after 30 days without a build. */
const KEEP_MS = 30 * 24 * 3_600_000;

export interface AdapterCache {
  /**
   * Returns a directory that contains the language's `wasmfn/`.
   * @param install runs while no other build changes that directory
   */
  provide(
    language: string,
    install?: (directory: string) => Promise<void>,
  ): Promise<string>;
  /** Returns a directory for the toolchains' own caches, for a user without a home directory. */
  toolchainsDir(): Promise<string>;
  /** Deletes the temporary directory that replaced an unusable cache. */
  close(): Promise<void>;
}

export function createAdapterCache(
  env: Environment,
  clock: Clock,
  print: Print,
): AdapterCache {
  let root: string | undefined;
  let temporary: string | undefined;

  async function open(): Promise<string> {
    try {
      const directory = await openUserCacheDir(env, "adapters");
      await withLock(directory, print, () => evictUnused(directory, clock));
      return directory;
    } catch (thrown) {
      print(warningText(unusableCacheWarning(thrown)));
      temporary = await mkdtemp(join(tmpdir(), "function-wasm-"));
      return temporary;
    }
  }

  async function subdirectory(name: string): Promise<string> {
    root ??= await realpath(await open());
    const directory = join(root, name);
    await mkdir(directory, { recursive: true });
    return directory;
  }

  return {
    async provide(language, install) {
      const { digest } = adapterOf(language);
      const directory = await subdirectory(
        `${language}-${digest.slice(0, 16)}`,
      );
      await withLock(directory, print, async () => {
        for (const file of await readTemplate(language))
          if (isAdapterSource(file.path)) await restore(file, directory);
        await install?.(directory);
      });
      return directory;
    },
    async toolchainsDir() {
      const directory = await subdirectory("toolchains");
      // This postpones its eviction.
      const now = new Date(clock.nowMs());
      await utimes(directory, now, now);
      return directory;
    },
    async close() {
      if (temporary !== undefined) await rm(temporary, { recursive: true });
    },
  };
}

/** Writes a file unless it is intact. Every build checks that, so the write needs no flush. */
async function restore(
  { path, text, mode }: NewFile,
  directory: string,
): Promise<void> {
  const file = join(directory, path);
  if (hasText(file, text)) return;
  await mkdir(dirname(file), { recursive: true });
  await writeFileAtomic(file, text, { mode, fsync: "none" });
}

function hasText(file: string, text: string): boolean {
  try {
    return readFileSync(file, "utf8") === text;
  } catch {
    return false;
  }
}

/** Each build's lock updates the modification time of its adapter's directory. */
async function evictUnused(root: string, clock: Clock): Promise<void> {
  for (const name of await readdir(root)) {
    const directory = join(root, name);
    if (clock.nowMs() - (await stat(directory)).mtimeMs > KEEP_MS)
      await rm(directory, { recursive: true });
  }
}
