import {
  existsSync,
  mkdirSync,
  readdirSync,
  rmSync,
  symlinkSync,
  writeFileSync,
  statSync,
} from "node:fs";
import path from "node:path";
import { beforeEach, describe, expect, it } from "vitest";
import {
  sweepCache,
  type SweepOptions,
} from "../../../src/loader/store/sweep-cache.js";
import { manualClock, recordingLogger, setTime } from "./fixtures.js";
import { tempDir } from "../../support/harness/workspace.js";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

let cacheDir: string;
let clock: ReturnType<typeof manualClock>;
let log: ReturnType<typeof recordingLogger>;

beforeEach(() => {
  cacheDir = tempDir();
  clock = manualClock();
  log = recordingLogger();
  for (const name of ["blobs", "compiled/current"])
    mkdirSync(at(name), { recursive: true });
});

const at = (name: string) => path.join(cacheDir, name);

/** Writes a file that was last used `ageMs` ago. */
function put(name: string, sizeBytes: number, ageMs: number): void {
  mkdirSync(path.dirname(at(name)), { recursive: true });
  writeFileSync(at(name), Buffer.alloc(sizeBytes));
  setTime(at(name), clock.nowMs() - ageMs);
}

const usedNow =
  (...names: string[]) =>
  (name: string) =>
    names.includes(name) ? clock.nowMs() : 0;

function sweep(changed: Partial<SweepOptions> = {}) {
  const options: SweepOptions = {
    directories: [
      { kind: "blobs", directory: at("blobs") },
      { kind: "compiled", directory: at("compiled"), recursive: true },
    ],
    maxBytes: 0,
    lastUseOf: () => 0,
    keepMs: HOUR_MS,
    currentCompiledDir: at("compiled/current"),
    ...changed,
  };
  return sweepCache(options, clock, log.logger);
}

describe("loader/store/sweep-cache by size", () => {
  beforeEach(() => {
    put("blobs/sha256-oldest", 40, 5 * HOUR_MS);
    put("compiled/current/sha256-older", 30, 4 * HOUR_MS);
    put("blobs/sha256-old", 20, 3 * HOUR_MS);
    put("compiled/current/sha256-new.fast", 10, 2 * HOUR_MS);
  });

  it.each([
    {
      name: "evicts nothing without a limit",
      maxBytes: 0,
      left: ["new", "old", "older", "oldest"],
    },
    {
      name: "evicts nothing when the cache is exactly at the limit",
      maxBytes: 100,
      left: ["new", "old", "older", "oldest"],
    },
    {
      name: "evicts the least recently used file when the cache is one byte over the limit",
      maxBytes: 99,
      left: ["new", "old", "older"],
    },
    // The three newest files have 60 bytes, which is within 90% of 67 but not of 66.
    {
      name: "stops evicting once the cache is within 90% of the limit",
      maxBytes: 67,
      left: ["new", "old", "older"],
    },
    {
      name: "keeps evicting until the cache is within 90% of the limit",
      maxBytes: 66,
      left: ["new", "old"],
    },
    {
      name: "evicts everything when the limit is smaller than every file",
      maxBytes: 1,
      left: [],
    },
  ])("$name", async ({ maxBytes, left }) => {
    const report = await sweep({ maxBytes });

    const files = [
      ...readdirSync(at("blobs")),
      ...readdirSync(at("compiled/current")),
    ].map((name) => name.replace(/^sha256-|\.fast$/g, ""));
    expect(files.sort()).toEqual(left);
    const bytes = (...names: readonly [string, number][]) =>
      names.reduce((sum, [n, size]) => sum + (left.includes(n) ? size : 0), 0);
    const bytesByKind = {
      blobs: bytes(["oldest", 40], ["old", 20]),
      compiled: bytes(["older", 30], ["new", 10]),
    };
    expect(report).toEqual({
      bytesByKind,
      totalBytes: bytesByKind.blobs + bytesByKind.compiled,
      removedFiles: 4 - left.length,
      removedBytes: 100 - bytesByKind.blobs - bytesByKind.compiled,
    });
    expect(log.lines).toEqual([]);
  });

  it("skips files that are in use or newer than keepMs", async () => {
    put("blobs/sha256-young", 5, HOUR_MS - 1000);
    put("blobs/sha256-ripe", 5, HOUR_MS + 1000);

    const report = await sweep({
      maxBytes: 45,
      lastUseOf: usedNow("sha256-oldest"),
    });

    expect(readdirSync(at("blobs")).sort()).toEqual([
      "sha256-oldest",
      "sha256-young",
    ]);
    expect(report.bytesByKind).toEqual({ blobs: 45, compiled: 0 });
    expect(log.lines).toEqual([]);
  });

  it("touches in-use files, except in other engine versions' directories", async () => {
    put("compiled/other/sha256-old", 1, 5 * HOUR_MS);

    await sweep({ lastUseOf: usedNow("sha256-old") });

    expect(statSync(at("blobs/sha256-old")).mtimeMs).toBeCloseTo(
      clock.nowMs(),
      -1,
    );
    for (const name of ["blobs/sha256-oldest", "compiled/other/sha256-old"])
      expect(statSync(at(name)).mtimeMs).toBeCloseTo(
        clock.nowMs() - 5 * HOUR_MS,
        -1,
      );
  });

  it("orders files by a use that no sweep has stored yet", async () => {
    const lastUseOf = (name) =>
      name === "sha256-oldest" ? clock.nowMs() - 2 * HOUR_MS : 0;

    await sweep({ maxBytes: 60, lastUseOf });

    expect(readdirSync(at("blobs"))).toEqual(["sha256-oldest"]);
  });

  it("evicts a manifest only after the module that was used with it", async () => {
    put("manifests/sha256-image", 1, 5 * HOUR_MS + 60_000);
    const directories = [
      { kind: "manifest", directory: at("manifests") },
      { kind: "blob", directory: at("blobs") },
    ];

    await sweep({ maxBytes: 60, directories });

    expect(readdirSync(at("manifests"))).toEqual(["sha256-image"]);
    expect(readdirSync(at("blobs"))).toEqual(["sha256-old"]);
  });

  it("warns once when the files that must be kept exceed the limit", async () => {
    const report = await sweep({
      maxBytes: 39,
      lastUseOf: usedNow("sha256-oldest", "sha256-old"),
    });

    expect(report).toMatchObject({ removedFiles: 2, removedBytes: 40 });
    expect(log.lines).toMatchObject([
      { level: "warn", fields: { bytes: 60, maxBytes: 39 } },
    ]);
  });

  it("keeps a file that is used during the sweep, and treats a vanished file as freed space", async () => {
    const report = await sweep({
      maxBytes: 90,
      lastUseOf: (name) => {
        if (name === "sha256-oldest") setTime(at(`blobs/${name}`), 1_000);
        if (name === "sha256-older")
          rmSync(at(`compiled/current/${name}`), { force: true });
        return 0;
      },
    });

    expect(readdirSync(at("blobs"))).toEqual(["sha256-old", "sha256-oldest"]);
    expect(report).toEqual({
      bytesByKind: { blobs: 60, compiled: 10 },
      totalBytes: 70,
      removedFiles: 0,
      removedBytes: 0,
    });
    expect(log.lines).toEqual([]);
  });

  it("ignores unrelated files and does not follow symbolic links", async () => {
    const outside = tempDir();
    writeFileSync(path.join(outside, "sha256-x"), "outside");
    setTime(path.join(outside, "sha256-x"), 0);
    symlinkSync(path.join(outside, "sha256-x"), at("blobs/sha256-link"));
    symlinkSync(outside, at("compiled/linked"));
    symlinkSync(outside, at("manifests"));
    put("blobs/notes", 1000, 10 * DAY_MS);
    put("blobs/deeper/sha256-x", 1000, 10 * DAY_MS);
    put("compiled/current/deeper/sha256-x", 1000, 10 * DAY_MS);

    const report = await sweep({
      maxBytes: 1,
      directories: [
        { kind: "blobs", directory: at("blobs") },
        { kind: "compiled", directory: at("compiled"), recursive: true },
        { kind: "manifests", directory: at("manifests"), recursive: true },
        { kind: "missing", directory: at("missing") },
      ],
    });

    expect(report).toEqual({
      bytesByKind: { blobs: 0, compiled: 0, manifests: 0, missing: 0 },
      totalBytes: 0,
      removedFiles: 4,
      removedBytes: 100,
    });
    expect(existsSync(path.join(outside, "sha256-x"))).toBe(true);
    expect(readdirSync(at("blobs")).sort()).toEqual([
      "deeper",
      "notes",
      "sha256-link",
    ]);
    expect(existsSync(at("blobs/deeper/sha256-x"))).toBe(true);
    expect(existsSync(at("compiled/current/deeper/sha256-x"))).toBe(true);
    expect(log.lines).toEqual([]);
  });
});

describe("loader/store/sweep-cache with leftover files and directories", () => {
  it("removes temporary files older than an hour, even without a size limit", async () => {
    for (const dir of ["blobs", "compiled", "compiled/current"]) {
      put(`${dir}/.tmp-old`, 10, HOUR_MS + 1000);
      put(`${dir}/.tmp-young`, 10, HOUR_MS - 1000);
    }

    const report = await sweep();

    for (const dir of ["blobs", "compiled", "compiled/current"]) {
      expect(existsSync(at(`${dir}/.tmp-old`))).toBe(false);
      expect(existsSync(at(`${dir}/.tmp-young`))).toBe(true);
    }
    expect(report).toMatchObject({ removedFiles: 3, removedBytes: 30 });
  });

  it.each([
    {
      name: "has a file modified within a day",
      fileMs: DAY_MS - 1000,
      dirMs: 9 * DAY_MS,
    },
    {
      name: "had a file added or removed within a day",
      fileMs: 9 * DAY_MS,
      dirMs: DAY_MS - 1000,
    },
  ])(
    "keeps another engine version's directory that $name",
    async ({ fileMs, dirMs }) => {
      put("compiled/other/sha256-a", 10, fileMs);
      put("compiled/other/sha256-b", 10, 9 * DAY_MS);
      setTime(at("compiled/other"), clock.nowMs() - dirMs);

      const report = await sweep();

      expect(readdirSync(at("compiled/other"))).toHaveLength(2);
      expect(report.bytesByKind).toEqual({ blobs: 0, compiled: 20 });
    },
  );

  it("removes another engine version's directory after a day without use", async () => {
    put("compiled/other/sha256-a", 10, DAY_MS + 1000);
    put("compiled/other/.tmp-old", 10, DAY_MS + 1000);
    setTime(at("compiled/other"), clock.nowMs() - DAY_MS - 1000);
    put("compiled/current/sha256-a", 5, 9 * DAY_MS);
    setTime(at("compiled/current"), clock.nowMs() - 9 * DAY_MS);

    const report = await sweep();

    expect(readdirSync(at("compiled"))).toEqual(["current"]);
    expect(readdirSync(at("compiled/current"))).toEqual(["sha256-a"]);
    expect(report).toEqual({
      bytesByKind: { blobs: 0, compiled: 5 },
      totalBytes: 5,
      removedFiles: 2,
      removedBytes: 20,
    });
  });

  it("keeps unrelated files in an unused engine version's directory", async () => {
    put("compiled/other/sha256-a", 10, 9 * DAY_MS);
    put("compiled/other/notes", 10, 9 * DAY_MS);
    setTime(at("compiled/other"), clock.nowMs() - 9 * DAY_MS);

    await sweep();

    expect(readdirSync(at("compiled/other"))).toEqual(["notes"]);
  });

  it("keeps all engine versions' directories if the current one is unknown", async () => {
    put("compiled/other/sha256-a", 10, 9 * DAY_MS);
    setTime(at("compiled/other"), clock.nowMs() - 9 * DAY_MS);

    const report = await sweep({ currentCompiledDir: null });

    expect(readdirSync(at("compiled/other"))).toEqual(["sha256-a"]);
    expect(report.bytesByKind).toEqual({ blobs: 0, compiled: 10 });
  });
});

describe("loader/store/sweep-cache with incremental cache files", () => {
  beforeEach(() => {
    put("compiled/current/sha256-retired.incremental", 10, 9 * DAY_MS);
    put("compiled/current/sha256-unused", 30, 5 * HOUR_MS);
    put("compiled/current/sha256-live.incremental", 30, 20 * DAY_MS);
    put("compiled/current/sha256-module", 30, 20 * DAY_MS);
  });
  const lastUseOf = usedNow("sha256-live.incremental", "sha256-module");

  it.each([
    { maxBytes: 60, left: ["sha256-live.incremental", "sha256-module"] },
    { maxBytes: 59, left: ["sha256-module"] },
  ])(
    "evicts those in use after unused releases, and before modules in use, at $maxBytes bytes",
    async ({ maxBytes, left }) => {
      await sweep({ maxBytes, lastUseOf });

      expect(readdirSync(at("compiled/current")).sort()).toEqual(left);
    },
  );

  it("keeps their modification times, by which the engine orders them", async () => {
    await sweep({ lastUseOf });

    const { mtimeMs } = statSync(
      at("compiled/current/sha256-live.incremental"),
    );
    expect(mtimeMs).toBeCloseTo(clock.nowMs() - 20 * DAY_MS, -1);
  });
});
