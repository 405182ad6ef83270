import {
  type BigIntStats,
  lstatSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";
import { beforeEach, describe, expect, it } from "vitest";
import {
  createDigestCache,
  type DigestCache,
} from "../../../../src/loader/sources/path/digest-cache.js";
import {
  createRequestScope,
  type CancellableScope,
} from "../../../../src/common/request-scope.js";
import { nextFileRead } from "../../../support/file-reads.js";
import { tempDir } from "../../../support/harness/workspace.js";

const HOUR_MS = 3_600_000;
/** Large enough that a test can act while the file is being hashed. */
const LARGE_BYTES = 128 * 1024 * 1024;
const OK = { kind: "ok" };
const CANCELLED = { kind: "refused", code: "resolve-cancelled" };
/** The result for a missing file. It shows that the cache was not used. */
const READ_AGAIN = { kind: "refused", code: "module-changed" };

let dir: string;
let file: string;
let nowMs: number;
let cache: DigestCache;
let hashed: number[];

describe("loader/sources/path/digest-cache", () => {
  beforeEach(() => {
    dir = tempDir();
    file = path.join(dir, "a.wasm");
    nowMs = Date.now() + HOUR_MS;
    hashed = [];
    cache = createDigestCache(
      { nowMs: () => nowMs, monotonicMs: () => nowMs },
      (seconds) => hashed.push(seconds),
    );
  });

  it("reads an unchanged file once", async () => {
    const stats = writeFile("a");

    const first = await cache.digestOf(file, stats, caller());
    const second = await cache.digestOf(missing(), stats, caller());

    expect(first).toMatchObject(OK);
    expect(second).toEqual(first);
  });

  it.each([
    { name: "that was just written", ageMs: 0 },
    { name: "written half a second ago", ageMs: 500 },
    { name: "with a change time slightly in the future", ageMs: -500 },
  ])("does not cache the digest of a file $name", async ({ ageMs }) => {
    const stats = writeFile("a");
    nowMs = Number(stats.ctimeMs) + ageMs;

    const first = await cache.digestOf(file, stats, caller());
    const second = await cache.digestOf(missing(), stats, caller());

    expect(first).toMatchObject(OK);
    expect(second).toMatchObject(READ_AGAIN);
  });

  it("caches the digest of a file with a change time far in the future", async () => {
    const stats = writeFile("a");
    nowMs = Number(stats.ctimeMs) - HOUR_MS;

    await cache.digestOf(file, stats, caller());

    expect(await cache.digestOf(missing(), stats, caller())).toMatchObject(OK);
  });

  it("reports the hashing time once, and not for cache hits or failures", async () => {
    const stats = writeFile("a");

    const first = cache.digestOf(file, stats, caller());
    const shared = cache.digestOf(file, stats, caller());
    nowMs += 250;
    await Promise.all([first, shared]);
    await cache.digestOf(file, stats, caller());
    await cache.digestOf(missing(), writeFile("bb"), caller());

    expect(hashed).toEqual([0.25]);
  });

  it("has() is true only if a digest is cached for the file's current stat result", async () => {
    const settled = writeFile("a");
    expect(cache.has(settled)).toBe(false);
    await cache.digestOf(file, settled, caller());
    const fresh = writeFile("bb");
    nowMs = Number(fresh.ctimeMs);
    await cache.digestOf(file, fresh, caller());

    expect(cache.has(settled)).toBe(true);
    expect(cache.has(fresh)).toBe(false);
  });

  it("does not cache a failure", async () => {
    const stats = writeFile("a");

    const first = await cache.digestOf(missing(), stats, caller());
    const second = await cache.digestOf(file, stats, caller());

    expect(first).toMatchObject(READ_AGAIN);
    expect(second).toMatchObject(OK);
  });

  it("evicts the least recently used digest beyond 1024 entries", async () => {
    const first = writeFile("a");
    await cache.digestOf(file, first, caller());
    for (let i = 0; i < 1024; i++) {
      file = path.join(dir, String(i));
      await cache.digestOf(file, writeFile("a"), caller());
    }

    expect(await cache.digestOf(missing(), first, caller())).toMatchObject(
      READ_AGAIN,
    );
  });

  it("shares one hash operation between concurrent callers", async () => {
    const stats = writeLargeFile();

    const first = cache.digestOf(file, stats, caller());
    const second = cache.digestOf(missing(), stats, caller());

    expect(await second).toMatchObject(OK);
    expect(await second).toEqual(await first);
  });

  it("continues hashing for other callers when one cancels", async () => {
    const stats = writeLargeFile();
    const gone = caller();

    const first = cache.digestOf(file, stats, gone);
    const second = cache.digestOf(missing(), stats, caller());
    await nextFileRead();
    gone.cancel();

    expect(await first).toMatchObject(CANCELLED);
    expect(await second).toMatchObject(OK);
  });

  it("stops hashing when all callers cancel, and restarts for the next caller", async () => {
    const stats = writeLargeFile();
    const gone = caller();

    const first = cache.digestOf(file, stats, gone);
    const second = cache.digestOf(file, stats, gone);
    await nextFileRead();
    gone.cancel();

    expect(await first).toMatchObject(CANCELLED);
    expect(await second).toMatchObject(CANCELLED);
    expect(await cache.digestOf(missing(), stats, caller())).toMatchObject(
      READ_AGAIN,
    );
    expect(await cache.digestOf(file, stats, caller())).toMatchObject(OK);
  });

  it("fails a caller at its deadline and continues hashing for the next caller", async () => {
    const stats = writeLargeFile();
    const hurried = createRequestScope({ deadlineAtMs: nowMs + 2 });

    const first = await cache.digestOf(file, stats, hurried);

    expect(first).toMatchObject({ kind: "refused", code: "still-resolving" });
    expect(await cache.digestOf(missing(), stats, caller())).toMatchObject(OK);
  });

  it("returns resolve-cancelled to an already cancelled caller", async () => {
    const stats = writeFile("a");
    const gone = caller();
    gone.cancel();

    expect(await cache.digestOf(file, stats, gone)).toMatchObject(CANCELLED);
  });
});

function writeFile(content: string): BigIntStats {
  writeFileSync(file, content);
  return lstatSync(file, { bigint: true });
}

function writeLargeFile(): BigIntStats {
  writeFileSync(file, "");
  truncateSync(file, LARGE_BYTES);
  return lstatSync(file, { bigint: true });
}

function missing(): string {
  return path.join(dir, "missing.wasm");
}

function caller(): CancellableScope {
  return createRequestScope({ deadlineAtMs: Infinity });
}
