import { existsSync } from "node:fs";
import { mkdir, mkdtemp, readFile, rename } from "node:fs/promises";
import { join } from "node:path";

import { lock } from "proper-lockfile";

import { SHARED_CACHE } from "./shared-cache.js";

/** Callers wait up to 15 minutes for the lock, which a busy worker may refresh late. */
const LOCK_OPTIONS = {
  realpath: false,
  stale: 120_000,
  retries: { retries: 9_000, factor: 1, minTimeout: 100 },
};

/**
 * Returns a module that all test files of a run share.
 * @param build writes the module to a file in an empty directory, unless another test has built `name`
 */
export async function builtOnce(
  name: string,
  build: (file: string) => Promise<unknown>,
): Promise<Buffer> {
  const dir = join(SHARED_CACHE.XDG_CACHE_HOME, "modules");
  const module = join(dir, `${encodeURIComponent(name)}.wasm`);
  await mkdir(dir, { recursive: true });
  const release = await lock(module, LOCK_OPTIONS);
  try {
    if (!existsSync(module)) {
      const file = join(await mkdtemp(join(dir, "build-")), "module.wasm");
      await build(file);
      await rename(file, module);
    }
    return await readFile(module);
  } finally {
    await release();
  }
}
