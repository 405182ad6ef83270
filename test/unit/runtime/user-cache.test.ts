import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { describe, expect, it, onTestFinished } from "vitest";

import { openUserCache } from "../../../src/runtime/user-cache.js";
import { realClock } from "../function/fixtures.js";

const GIB = 1024 ** 3;
const MINUTE_MS = 60_000;
const NOTHING = { directories: () => [], usedSince: () => [] };

function home(): string {
  const dir = mkdtempSync(join(tmpdir(), "user-cache-"));
  onTestFinished(() => {
    rmSync(dir, { recursive: true });
  });
  return dir;
}

const nameOf = (letter: string) => `sha256-${letter.repeat(64)}`;

describe("runtime/user-cache", () => {
  it("lets go what was used the longest time ago when a command ends, and nothing that others use", async () => {
    const cache = await openUserCache({ HOME: home() }, realClock);
    const compiledDir = join(cache.cacheDir, "compiled/engine");
    mkdirSync(compiledDir);
    /** As large as it says, and without a byte on the disk. */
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
      ...{ ...NOTHING, compiledDir },
      usedSince: () => [`sha256:${"a".repeat(64)}`],
    });

    expect(readdirSync(compiledDir)).toEqual([nameOf("a"), nameOf("d")]);
  });

  it("is gone with its command where there is no home", async () => {
    const cache = await openUserCache({}, realClock);
    expect(readdirSync(cache.cacheDir)).toEqual([]);

    await cache.close({ ...NOTHING, compiledDir: null });

    expect(() => readdirSync(cache.cacheDir)).toThrow("ENOENT");
  });
});
