import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";

import { afterEach, beforeEach, expect, it, vi } from "vitest";

import {
  createFallbackDirectory,
  type FallbackDirectory,
} from "../../src/util/fallback-directory.js";
import { tempDir } from "../support/harness/workspace.js";

const clock = { nowMs: () => Date.now(), monotonicMs: () => Date.now() };
let root: string;
let cache: string;
beforeEach(() => {
  root = tempDir();
  cache = join(root, "cache");
  mkdirSync(cache);
  vi.stubEnv("TMPDIR", root);
  vi.useFakeTimers({ toFake: ["setInterval", "clearInterval", "Date"] });
});
afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllEnvs();
});

function start(directory = cache): FallbackDirectory {
  const onFirstUse = () => undefined;
  return createFallbackDirectory(
    { directory, kind: "test", maxBytes: 10, onFirstUse },
    clock,
  );
}

let writes = 0;
async function add(
  fallback: FallbackDirectory,
  name: string,
  content = "four",
): Promise<string> {
  const path = join(fallback.open(), name);
  writeFileSync(path, content);
  writes += 1;
  utimesSync(path, writes, writes);
  await fallback.added(path);
  return path;
}

async function passMinutesUntil(condition: () => boolean): Promise<void> {
  await vi.waitUntil(
    () => {
      vi.advanceTimersByTime(60_000);
      return condition();
    },
    { interval: 2, timeout: 20_000 },
  );
}

it("evicts the oldest files of any process at the size limit, but never the new file", async () => {
  const fallback = start();
  await add(start(), "c");
  await add(fallback, "b");
  await add(fallback, "a");
  expect(readdirSync(fallback.open())).toEqual(["a", "b"]);

  await add(fallback, "large", "more than the limit");

  expect(readdirSync(fallback.open())).toEqual(["large"]);
});

it("does not evict a module's code for its snapshot", async () => {
  const fallback = start();
  await add(fallback, "a");
  await add(fallback, "b");

  await add(fallback, "a.snapshot", "more than the limit");

  expect(readdirSync(fallback.open())).toEqual(["a", "a.snapshot"]);
});

it("replaces an older cache file, but not a newer one", async () => {
  const fallback = start();
  for (const name of ["a", "b"]) writeFileSync(join(cache, name), "cached");
  await add(fallback, "a", "old");
  const later = new Date(Date.now() + 60_000);
  utimesSync(await add(fallback, "b", "new"), later, later);

  await fallback.close();

  expect(readFileSync(join(cache, "a"), "utf8")).toBe("cached");
  expect(readFileSync(join(cache, "b"), "utf8")).toBe("new");
});

it("keeps a file while the cache is unwritable, and then moves it there", async () => {
  rmSync(cache, { recursive: true });
  writeFileSync(cache, "");
  const fallback = start();
  const path = await add(fallback, "a");
  await passMinutesUntil(() => fallback.failure() === "ENOTDIR");

  rmSync(cache);
  mkdirSync(cache);
  await passMinutesUntil(() => !existsSync(path));

  expect(readFileSync(join(cache, "a"), "utf8")).toBe("four");
  expect(fallback.failure()).toBeNull();
});

it("cleans up after a killed process, and ignores the fallback of another cache", async () => {
  const killed = start();
  const scratch = killed.scratchPath();
  mkdirSync(scratch);
  const left = [scratch, await add(killed, "a"), await add(killed, ".tmp-1")];
  const unrelated = await add(start(join(root, "other")), "b");
  vi.clearAllTimers();

  start();
  await passMinutesUntil(() => !left.some(existsSync));

  expect(readdirSync(cache)).toEqual(["a"]);
  expect(existsSync(unrelated)).toBe(true);
});

it("moves only its own files to the cache on close, and removes the directory once that is empty", async () => {
  const [one, another] = [start(), start()];
  await add(one, "a");
  await add(another, "b");

  await one.close();
  expect(readdirSync(cache)).toEqual(["a"]);
  expect(readdirSync(another.open())).toEqual(["b"]);
  await another.close();
  expect(readdirSync(root)).toEqual(["cache"]);
});

it("uses another name if its own is not a private directory", () => {
  const taken = start().open();
  rmSync(taken, { recursive: true });
  symlinkSync(cache, taken);
  const fallback = start();

  expect(fallback.directories()).toEqual([cache]);
  expect(fallback.open()).not.toBe(taken);
});
