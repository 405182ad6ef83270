import {
  mkdirSync,
  readdirSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { openUserCache } from "../../src/runtime/user-cache.js";
import { realClock } from "../function/fixtures.js";
import { tempDir } from "../support/harness/workspace.js";

const GIB = 1024 ** 3;
const MINUTE_MS = 60_000;
const NOTHING = { directories: () => [], usesSince: () => [] };

function home(): string {
  const dir = tempDir();
  return dir;
}

const nameOf = (letter: string) => `sha256-${letter.repeat(64)}`;

describe("runtime/user-cache", () => {
  it("evicts least recently used entries on close, but keeps those in use", async () => {
    const cache = await openUserCache({ HOME: home() }, realClock);
    const compiledDir = join(cache.cacheDir, "compiled/engine");
    mkdirSync(compiledDir);
    /** Creates a sparse 2 GiB file. */
    const put = (name: string, ageMinutes: number) => {
      const file = join(compiledDir, name);
      writeFileSync(file, "");
      truncateSync(file, 2 * GIB);
      const usedAt = new Date(Date.now() - ageMinutes * MINUTE_MS);
      utimesSync(file, usedAt, usedAt);
    };
    put(nameOf("a"), 100);
    put(`${nameOf("b")}.quick`, 90);
    put(nameOf("c"), 80);
    put(nameOf("d"), 10);

    await cache.close({
      ...NOTHING,
      compiledDir,
      usesSince: () => [
        { digest: `sha256:${"a".repeat(64)}`, atMs: realClock.monotonicMs() },
      ],
    });

    expect(readdirSync(compiledDir)).toEqual([nameOf("a"), nameOf("d")]);
  });

  it("uses a temporary cache that is deleted on close when HOME is unset", async () => {
    const cache = await openUserCache({}, realClock);
    expect(readdirSync(cache.cacheDir)).toEqual([]);

    await cache.close({ ...NOTHING, compiledDir: null });

    expect(() => readdirSync(cache.cacheDir)).toThrow("ENOENT");
  });
});
