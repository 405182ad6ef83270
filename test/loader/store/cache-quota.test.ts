import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { createUseLog } from "../../../src/loader/cache/use-log.js";
import { createCacheQuota } from "../../../src/loader/store/cache-quota.js";
import { digestOf } from "../../engine/fixtures.js";
import { recordingMetrics } from "../../function/fixtures.js";
import { manualClock, recordingLogger } from "./fixtures.js";
import { tempDir } from "../../support/harness/workspace.js";

/** A 100-byte cache whose files are identified by number. */
function open() {
  const [cacheDir, clock, metrics] = [
    tempDir(),
    manualClock(),
    recordingMetrics(),
  ];
  const uses = createUseLog(clock);
  const options = () => ({
    cacheDir,
    compiledDir: null,
    directories: () => [
      { kind: "blob", directory: cacheDir, recursive: false },
    ],
    usesSince: (atMs) => uses.usesSince(atMs),
  });
  const quota = createCacheQuota(
    100,
    options,
    clock,
    recordingLogger().logger,
    metrics,
  );
  return {
    cacheDir,
    clock,
    quota,
    counted: metrics.counted,
    files: () =>
      readdirSync(cacheDir).map((name) => parseInt(name.slice(7), 16)),
    async store(index, tenant, bytes) {
      clock.advance(1_000);
      const digest = digestOf(index);
      const release = await quota.reserve(bytes, digest, tenant);
      if (release === null) return false;
      writeFileSync(
        join(cacheDir, digest.replace(":", "-")),
        Buffer.alloc(bytes),
      );
      uses.used(digest, tenant);
      release();
      return true;
    },
  };
}

describe("cache quota", () => {
  it("a tenant that cycles through 30 modules evicts only its own modules", async () => {
    const { files, store } = open();
    await store(1, null, 20);
    await store(2, "victim", 20);

    for (let index = 10; index < 40; index++)
      expect(await store(index, "hostile", 25)).toBe(true);

    expect(files()).toEqual([1, 2, 38, 39]);
  });

  it("frees space for a new tenant by evicting from the largest tenant", async () => {
    const { files, store } = open();
    await store(1, "small", 10);
    for (const index of [2, 3, 4]) await store(index, "large", 30);

    expect(await store(5, "new", 25)).toBe(true);

    expect(files()).toEqual([1, 3, 4, 5]);
  });

  it("refuses a file, and evicts nothing, if the platform's files leave no space", async () => {
    const { counted, files, store } = open();
    await store(1, null, 60);
    await store(2, "victim", 20);

    expect(await store(3, "hostile", 50)).toBe(false);

    expect(files()).toEqual([1, 2]);
    expect(counted).toContain("throttled cache-full");
  });

  it("refuses a download that leaves no room for its compile, but does not reserve that room", async () => {
    const { quota } = open();

    expect(await quota.reserve(15, digestOf(1), null, 60)).not.toBeNull();
    expect(await quota.reserve(15, digestOf(2), null, 60)).not.toBeNull();
    expect(await quota.reserve(15, digestOf(3), null, 60)).toBeNull();

    expect(await quota.reserve(60, digestOf(1), null)).not.toBeNull();
  });

  it("needs no room for a compile, and evicts nothing, when a cached module is downloaded again", async () => {
    const { files, quota, store } = open();
    await store(1, null, 15);
    await store(2, "a", 60);

    expect(await quota.reserve(15, digestOf(1), null, 60)).not.toBeNull();

    expect(files()).toEqual([1, 2]);
  });

  it("counts a partly written file only once", async () => {
    const { cacheDir, clock, quota } = open();
    await quota.reserve(60, digestOf(1), null);
    writeFileSync(join(cacheDir, ".tmp-1"), Buffer.alloc(50));
    clock.advance(60_000);

    expect(await quota.freeBytes()).toBe(40);
  });

  it("counts the written size when a reservation ends, even during a scan", async () => {
    const { clock, quota } = open();
    const release = await quota.reserve(10, digestOf(1), null);
    clock.advance(60_000);
    const scan = quota.freeBytes();
    await new Promise(setImmediate);

    release(70);
    await scan;

    expect(await quota.freeBytes()).toBe(30);
  });

  it("counts files that are still being written", async () => {
    const { quota } = open();

    const release = await quota.reserve(60, digestOf(1), "a");
    expect(await quota.reserve(60, digestOf(2), "b")).toBeNull();
    release();

    expect(await quota.reserve(60, digestOf(2), "b")).not.toBeNull();
  });
});
