import { execFileSync } from "node:child_process";
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
  promises,
} from "node:fs";
import path from "node:path";
import { Readable } from "node:stream";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { refuse } from "../../../src/loader/error.js";
import {
  type BlobStore,
  type BlobStoreOptions,
  createBlobStore,
} from "../../../src/loader/store/blob-store.js";
import { manualClock, recordingLogger, setTime } from "./fixtures.js";
import { chunksOf, fileNameOf } from "./store-content.js";
import { tempDir } from "../../support/harness/workspace.js";
import { failOnce } from "../../support/failing-fs.js";
import { sha256 } from "../../support/digest.js";

const HOUR_MS = 3_600_000;
const digest = sha256("module");

let cacheDir: string;
let systemTmp: string;
let clock: ReturnType<typeof manualClock>;
let log: ReturnType<typeof recordingLogger>;

beforeEach(() => {
  cacheDir = tempDir();
  systemTmp = tempDir();
  clock = manualClock();
  log = recordingLogger();
  vi.stubEnv("TMPDIR", systemTmp);
});
afterEach(() => {
  vi.unstubAllEnvs();
});

function open(onStep?: BlobStoreOptions["onStep"]): BlobStore {
  return createBlobStore({ cacheDir, onStep }, clock, log.logger);
}

/** The path of a file in the cache. */
const at = (name: string, kind = "blobs") => path.join(cacheDir, kind, name);
const storedNames = (kind = "blobs") => readdirSync(path.join(cacheDir, kind));
const warnings = () => log.lines.filter(({ level }) => level === "warn");

/** Replaces the directory with a file, so that writes fail even for root. */
function breakDirectory(kind = "blobs"): void {
  renameSync(path.join(cacheDir, kind), path.join(cacheDir, "moved"));
  writeFileSync(path.join(cacheDir, kind), "");
}

function repairDirectory(kind = "blobs"): void {
  rmSync(path.join(cacheDir, kind));
  renameSync(path.join(cacheDir, "moved"), path.join(cacheDir, kind));
}

describe("loader/store/blob-store writes", () => {
  it.each([
    { name: "under the expected digest", wanted: digest },
    { name: "under its actual digest if none is expected", wanted: null },
  ])("stores content $name, with mode 0600", async ({ wanted }) => {
    const stored = await open().write(wanted, chunksOf("mod", "", "ule"));

    const filePath = at(fileNameOf("module"));
    expect(stored).toEqual({ digest, filePath, sizeBytes: 6 });
    expect(readFileSync(filePath, "utf8")).toBe("module");
    expect(statSync(filePath).mode & 0o777).toBe(0o600);
    expect(storedNames()).toEqual([fileNameOf("module")]);
  });

  it.each([
    { name: "truncated content", got: "modu" },
    { name: "content with an extra space", got: "module " },
    { name: "empty content", got: "" },
  ])(
    "refuses $name as a digest mismatch and stores nothing",
    async ({ got }) => {
      await expect(open().write(digest, chunksOf(got))).rejects.toMatchObject({
        code: "digest-mismatch",
        message: `digest mismatch, expected ${digest}`,
        detail: `got ${sha256(got)}`,
      });
      expect(storedNames()).toEqual([]);
    },
  );

  it("refuses an empty module, with or without an expected digest", async () => {
    const store = open();

    for (const wanted of [sha256(""), null])
      await expect(store.write(wanted, chunksOf())).rejects.toMatchObject({
        code: "module-empty",
      });
    expect(storedNames()).toEqual([]);
  });

  it("propagates a stream error and stores nothing", async () => {
    const store = open();
    const failure = refuse("registry-unreachable", "ghcr.io: reset");

    const writing = store.write(
      digest,
      (async function* () {
        yield* chunksOf("mod");
        throw failure;
      })(),
    );

    await expect(writing).rejects.toBe(failure);
    expect(storedNames()).toEqual([]);
    // The stream error did not trigger the fallback directory.
    await store.write(digest, chunksOf("module"));
    expect(storedNames()).toEqual([fileNameOf("module")]);
  });

  it("replaces a corrupt file", async () => {
    const store = open();
    writeFileSync(at(fileNameOf("module")), "eludom");

    await store.write(digest, chunksOf("module"));

    expect(readFileSync(at(fileNameOf("module")), "utf8")).toBe("module");
  });

  it("renames a file to its final name only after its content is synced", async () => {
    const seen: [string, boolean][] = [];
    const store = open((step) => {
      seen.push([step, existsSync(at(fileNameOf("module")))]);
    });

    await store.write(digest, chunksOf("module"));

    expect(seen).toEqual([
      ["created", false],
      ["written", false],
      ["synced", false],
      ["renamed", true],
    ]);
  });

  it("removes temporary files older than an hour when it opens", () => {
    mkdirSync(path.join(cacheDir, "blobs"));
    const old = clock.nowMs() - HOUR_MS - 1000;
    for (const name of [".tmp-old", ".tmp-young", fileNameOf("module")])
      writeFileSync(at(name), "module");
    setTime(at(".tmp-old"), old);
    setTime(at(".tmp-young"), old + 2000);
    setTime(at(fileNameOf("module")), 0);

    open();

    expect(storedNames().sort()).toEqual([".tmp-young", fileNameOf("module")]);
  });

  it("does not switch to the fallback directory when file descriptors run out", async () => {
    const store = open();
    failOnce("open", "EMFILE", promises);

    await expect(store.write(digest, chunksOf("module"))).rejects.toThrow(
      "cannot be stored",
    );
    await store.write(digest, chunksOf("module"));
    expect(storedNames()).toEqual([fileNameOf("module")]);
  });
});

describe("loader/store/blob-store on an unwritable disk", () => {
  it("falls back to a temporary directory and warns once", async () => {
    const store = open();
    breakDirectory();

    const stored = await store.write(digest, chunksOf("module"));
    await store.write(null, chunksOf("other"));

    const [fallback] = readdirSync(systemTmp).map((n) =>
      path.join(systemTmp, n),
    );
    expect(path.dirname(stored.filePath)).toBe(fallback);
    expect(statSync(String(fallback)).mode & 0o777).toBe(0o700);
    expect(store.directories()).toEqual([at(""), fallback].map(noSlash));
    expect(await store.find(digest, null)).toEqual(stored);
    expect(warnings()).toMatchObject([
      { fields: { fallback, reason: "ENOTDIR" } },
    ]);

    await store.close();
    expect(readdirSync(systemTmp)).toEqual([]);
  });

  it("keeps three large modules, and then evicts the least recently used", async () => {
    const store = open();
    breakDirectory();
    const write = (fill: number) =>
      store.write(null, Readable.from([Buffer.alloc(50 * 2 ** 20, fill)]));
    const stored = [await write(1), await write(2), await write(3)];
    const exist = () => stored.map(({ filePath }) => existsSync(filePath));
    expect(exist()).toEqual([true, true, true]);

    for (const [index, { filePath }] of stored.entries())
      setTime(filePath, clock.nowMs() - HOUR_MS + index * 1000);
    await store.find(stored[0].digest, null);
    await write(4);

    expect(exist()).toEqual([true, false, true]);
    await store.close();
  });

  it("still finds earlier files in the cache directory after falling back", async () => {
    const store = open();
    const before = await store.write(digest, chunksOf("module"));
    // A rename cannot replace a non-empty directory.
    mkdirSync(path.join(at(fileNameOf("other")), "x"), { recursive: true });

    await expect(store.write(null, chunksOf("other"))).rejects.toMatchObject({
      code: "cache-unwritable",
      detail: expect.stringMatching(/^(EISDIR|ENOTEMPTY|EEXIST)$/) as string,
    });
    const again = await store.write(null, chunksOf("other"));

    expect(path.dirname(path.dirname(again.filePath))).toBe(systemTmp);
    expect(await store.find(digest, null)).toEqual(before);
    expect(await store.find(sha256("other"), null)).toMatchObject({
      sizeBytes: 5,
    });
    expect(storedNames().filter((name) => name.startsWith(".tmp-"))).toEqual(
      [],
    );
    await store.close();
  });

  it("returns to the cache directory after a minute if it is writable again", async () => {
    const store = open();
    breakDirectory();
    const first = await store.write(digest, chunksOf("module"));
    repairDirectory();

    clock.advance(59_999);
    const meanwhile = await store.write(null, chunksOf("meanwhile"));
    clock.advance(1);
    const after = await store.write(null, chunksOf("after"));

    expect(path.dirname(path.dirname(meanwhile.filePath))).toBe(systemTmp);
    expect(after.filePath).toBe(at(fileNameOf("after")));
    expect(storedNames()).toEqual([fileNameOf("after")]);
    // Files in the fallback directory are still found.
    expect(await store.find(digest, null)).toEqual(first);
    expect(await store.find(sha256("meanwhile"), null)).toEqual(meanwhile);
    await store.close();
  });

  it("uses the fallback for another minute if the cache directory is still unwritable", async () => {
    const store = open();
    breakDirectory();
    await store.write(null, chunksOf("first"));
    clock.advance(60_000);
    await store.write(null, chunksOf("second"));
    repairDirectory();

    clock.advance(59_999);
    const third = await store.write(null, chunksOf("third"));
    clock.advance(1);
    const fourth = await store.write(null, chunksOf("fourth"));

    expect(path.dirname(path.dirname(third.filePath))).toBe(systemTmp);
    expect(fourth.filePath).toBe(at(fileNameOf("fourth")));
    expect(warnings()).toHaveLength(1);
    await store.close();
  });

  it("retries the cache directory a minute after a write failed midway", async () => {
    const store = open();
    const inTheWay = path.join(at(fileNameOf("other")), "x");
    mkdirSync(inTheWay, { recursive: true });
    await expect(store.write(null, chunksOf("other"))).rejects.toMatchObject({
      code: "cache-unwritable",
    });
    rmSync(at(fileNameOf("other")), { recursive: true });

    clock.advance(60_000);
    const again = await store.write(null, chunksOf("other"));

    expect(again.filePath).toBe(at(fileNameOf("other")));
    expect(readdirSync(systemTmp)).toEqual([]);
  });

  it("fails without consuming the stream when no directory is writable", async () => {
    const store = open();
    breakDirectory();
    vi.stubEnv("TMPDIR", path.join(systemTmp, "missing"));
    const chunks = chunksOf("module");

    await expect(store.write(digest, chunks)).rejects.toMatchObject({
      code: "cache-unwritable",
      message: "the download cannot be stored on this machine",
      detail: "ENOTDIR; in the temporary directory ENOENT",
    });
    expect(await chunks.next()).toMatchObject({ done: false });
    expect(await store.find(digest, null)).toBeNull();

    vi.stubEnv("TMPDIR", systemTmp);
    await store.write(digest, chunksOf("module"));
    expect(await store.find(digest, null)).not.toBeNull();
    await store.close();
  });
});

describe("loader/store/blob-store reads", () => {
  it("finds a multi-chunk file written by an earlier store", async () => {
    const large = "0123456789abcdef".repeat(40_000);
    const stored = await open().write(null, chunksOf(large, "end"));

    const found = await open().find(sha256(`${large}end`), null);

    expect(found).toEqual(stored);
    expect(found?.sizeBytes).toBe(640_003);
  });

  it("returns null for a missing file without logging", async () => {
    expect(await open().find(digest, null)).toBeNull();
    expect(log.lines).toEqual([]);
  });

  it("removes a file that does not match its digest", async () => {
    const store = open();
    writeFileSync(at(fileNameOf("module")), "eludom");

    expect(await store.find(digest, null)).toBeNull();

    expect(storedNames()).toEqual([]);
    expect(warnings()).toMatchObject([
      { fields: { expected: digest, got: sha256("eludom") } },
    ]);
  });

  it.each([
    {
      name: "a symbolic link to the correct content",
      put: (file: string) => {
        writeFileSync(path.join(cacheDir, "target"), "module");
        symlinkSync(path.join(cacheDir, "target"), file);
      },
    },
    { name: "a directory", put: (file: string) => mkdirSync(file) },
    {
      name: "a FIFO, without waiting for its writer",
      put: (file: string) => execFileSync("mkfifo", [file]),
    },
  ])("ignores $name", async ({ put }) => {
    const store = open();
    put(at(fileNameOf("module")));

    expect(await store.find(digest, null)).toBeNull();

    expect(storedNames()).toEqual([fileNameOf("module")]);
    expect(log.lines.map(({ level }) => level)).toEqual(["debug"]);
  });

  it("returns the valid copy from the fallback directory when the cache directory's copy is corrupt", async () => {
    const store = open();
    breakDirectory();
    await store.write(digest, chunksOf("module"));
    rmSync(path.join(cacheDir, "blobs"));
    mkdirSync(path.join(cacheDir, "blobs"));
    writeFileSync(at(fileNameOf("module")), "elu");

    expect(await store.find(digest, null)).toMatchObject({ sizeBytes: 6 });
    await store.close();
  });

  it("shares one read between concurrent callers, and verifies again for later ones", async () => {
    const store = open();
    await store.write(digest, chunksOf("module"));

    const [first, second] = await Promise.all([
      store.find(digest, null),
      store.find(digest, new AbortController().signal),
    ]);
    const later = await store.find(digest, null);

    expect(second).toBe(first);
    expect(later).toEqual(first);
    expect(later).not.toBe(first);
    writeFileSync(at(fileNameOf("module")), "eludom");
    expect(await store.find(digest, null)).toBeNull();
  });

  it("cancels only the caller whose signal is aborted", async () => {
    const store = open();
    const stored = await store.write(digest, chunksOf("module"));
    const abort = new AbortController();

    const leaving = store.find(digest, abort.signal);
    const staying = store.find(digest, null);
    abort.abort();

    await expect(leaving).rejects.toMatchObject({ code: "resolve-cancelled" });
    await expect(staying).resolves.toEqual(stored);
    await expect(store.find(digest, abort.signal)).rejects.toMatchObject({
      code: "resolve-cancelled",
    });
  });
});

function noSlash(directory: string | undefined): string {
  return path.resolve(String(directory));
}
