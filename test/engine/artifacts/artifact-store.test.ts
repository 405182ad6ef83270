import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";

import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import {
  openArtifactStore,
  whyUntrusted,
} from "../../../src/engine/artifacts/artifact-store.js";
import { EngineError } from "../../../src/engine/error.js";
import { clock, createLogCollector } from "../../support/engine.js";
import { digestOf } from "../fixtures.js";

const HASH = "0123abcd";
const HOUR_MS = 3_600_000;

let root: string;
let cacheDir: string;
let directory: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "artifact-store-test-"));
  cacheDir = join(root, "deep", "cache");
  directory = join(cacheDir, "compiled", HASH);
});
afterEach(() => {
  vi.restoreAllMocks();
  vi.unstubAllEnvs();
  rmSync(root, { recursive: true, force: true });
});

function open({ trusted = false } = {}) {
  const { logger, lines } = createLogCollector();
  const store = openArtifactStore(cacheDir, HASH, trusted, clock, logger);
  return { store, lines };
}

function modeOf(path: string): number {
  return statSync(path).mode & 0o777;
}

/** Returns the error that opening the store throws. */
function refusalOf(options?: { trusted: boolean }): EngineError {
  try {
    open(options);
  } catch (thrown) {
    expect(thrown).toBeInstanceOf(EngineError);
    return thrown as EngineError;
  }
  throw new Error("the store opened");
}

describe("engine/artifacts/artifact-store opening", () => {
  it("creates missing directories with mode 0700", () => {
    open();

    for (const path of [cacheDir, dirname(directory), directory])
      expect(modeOf(path)).toBe(0o700);
  });

  it("keeps existing artifacts when it is opened again", () => {
    open();
    writeFileSync(join(directory, "sha256-1"), "artifact");

    open({ trusted: true });

    expect(existsSync(join(directory, "sha256-1"))).toBe(true);
  });

  it("resets a group- or world-writable directory to mode 0700", () => {
    mkdirSync(directory, { recursive: true });
    chmodSync(directory, 0o775);
    chmodSync(dirname(directory), 0o777);

    open();

    expect(modeOf(directory)).toBe(0o700);
    expect(modeOf(dirname(directory))).toBe(0o700);
  });

  for (const { mode, at } of [
    { mode: 0o701, at: () => directory },
    { mode: 0o750, at: () => directory },
    { mode: 0o770, at: () => dirname(directory) },
  ]) {
    it(`with --trust-cache-dir, refuses a directory with mode 0${mode.toString(8)}`, () => {
      mkdirSync(directory, { recursive: true, mode: 0o700 });
      chmodSync(at(), mode);

      const error = refusalOf({ trusted: true });

      expect(error.code).toBe("load-failed");
      expect(error.message).toBe(
        `the cache directory (--cache-dir) cannot be used: expected \`${at()}\` to be a directory ` +
          `of this process's user with mode 0700, got mode 0${mode.toString(8)}, which --trust-cache-dir forbids`,
      );
      expect(modeOf(at())).toBe(mode);
    });
  }

  it("with --trust-cache-dir, accepts a directory that the kubelet made accessible to fsGroup and resets its mode", () => {
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    for (const path of [dirname(directory), directory]) chmodSync(path, 0o2770);

    open({ trusted: true });

    for (const path of [dirname(directory), directory])
      expect(modeOf(path)).toBe(0o700);
  });

  it("with --trust-cache-dir, refuses a directory accessible to a group that the process is not in", () => {
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    chmodSync(directory, 0o2770);
    vi.spyOn(process, "getegid").mockReturnValue(4_000_001);
    vi.spyOn(process, "getgroups").mockReturnValue([4_000_002]);

    expect(refusalOf({ trusted: true }).message).toMatch(
      /got mode 0770, which --trust-cache-dir forbids$/,
    );
  });

  it("refuses a symlink in place of the directory", () => {
    const elsewhere = join(root, "elsewhere");
    mkdirSync(elsewhere);
    mkdirSync(dirname(directory), { recursive: true, mode: 0o700 });
    symlinkSync(elsewhere, directory);

    const error = refusalOf();

    expect(error.code).toBe("load-failed");
    expect(error.message).toContain(
      `expected \`${directory}\` to be a directory`,
    );
    expect(error.message).toMatch(/got another file type$/);
  });

  it("refuses a directory owned by another user", () => {
    const uid = statSync(root).uid;
    vi.spyOn(process, "geteuid").mockReturnValue(uid + 1);

    const error = refusalOf();

    expect(error.code).toBe("load-failed");
    expect(error.message).toMatch(new RegExp(`got owner ${uid}: run as user `));
  });

  it.each([
    { name: "the cache directory", at: () => cacheDir },
    { name: "compiled/", at: () => dirname(directory) },
    { name: "the compatibility hash directory", at: () => directory },
  ])("refuses a regular file in place of $name", ({ at }) => {
    mkdirSync(dirname(at()), { recursive: true, mode: 0o700 });
    writeFileSync(at(), "");

    const error = refusalOf();

    expect(error.code).toBe("load-failed");
    expect(error.message).toMatch(
      /\(--cache-dir\).* (?:cannot be created \(ENOTDIR: .*\)|got another file type)$/,
    );
  });

  it.runIf(process.platform === "linux")(
    "fails without looping on a file system that cannot create directories, such as /proc",
    () => {
      cacheDir = "/proc/none/cache";

      const error = refusalOf();

      expect(error.code).toBe("load-failed");
      expect(error.message).toBe(
        `cannot open the cache directory (--cache-dir): \`/proc/none/cache/compiled/${HASH}\` ` +
          "cannot be created (ENOENT: no such file or directory, mkdir '/proc/none')",
      );
    },
  );
});

describe("engine/artifacts/artifact-store whyUntrusted", () => {
  it.each([
    {
      name: "trusts a directory that is private to its owner",
      mode: 0o700,
      want: null,
    },
    {
      name: "trusts a directory that others can read",
      mode: 0o755,
      want: null,
    },
    {
      name: "trusts a directory that the kubelet made accessible to fsGroup",
      mode: 0o2775,
      want: null,
    },
    {
      name: "does not trust a world-writable directory",
      mode: 0o2777,
      want: "every user can write to it",
    },
    {
      name: "does not trust a group-writable directory",
      mode: 0o770,
      want: /^its group can write to it \(\d+\)$/,
    },
  ])("$name", ({ mode, want }) => {
    mkdirSync(cacheDir, { recursive: true });
    chmodSync(cacheDir, mode);

    const reason = whyUntrusted(cacheDir);

    if (want === null) expect(reason).toBeNull();
    else expect(reason).toMatch(want);
  });

  it("trusts a directory that does not exist yet", () => {
    expect(whyUntrusted(cacheDir)).toBeNull();
  });

  it("does not trust a symlink", () => {
    mkdirSync(dirname(cacheDir), { recursive: true });
    symlinkSync(root, cacheDir);

    expect(whyUntrusted(cacheDir)).toBe("it is not itself a directory");
  });
});

describe("engine/artifacts/artifact-store stale temporary files", () => {
  function leave(name: string, ageMs: number): string {
    const path = join(directory, name);
    writeFileSync(path, "");
    const at = new Date(Date.now() - ageMs);
    utimesSync(path, at, at);
    return path;
  }

  it("removes temporary files older than an hour", () => {
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    const old = leave(".tmp-old", HOUR_MS + 60_000);
    const young = leave(".tmp-young", HOUR_MS - 60_000);
    const artifact = leave("sha256-1", 30 * 24 * HOUR_MS);

    open();

    expect([old, young, artifact].map((path) => existsSync(path))).toEqual([
      false,
      true,
      true,
    ]);
  });

  it("opens even if a stale temporary file cannot be removed", () => {
    const stuck = join(directory, ".tmp-stuck");
    mkdirSync(stuck, { recursive: true, mode: 0o700 });
    utimesSync(stuck, 0, 0);
    chmodSync(dirname(directory), 0o700);

    const { lines } = open();

    expect([lines, existsSync(stuck)]).toEqual([[], true]);
  });
});

describe("engine/artifacts/artifact-store paths", () => {
  it("names an artifact after its module's digest", () => {
    const { store } = open();

    const path = join(
      directory,
      `sha256-${digestOf(1).slice("sha256:".length)}`,
    );
    expect(store.pathsOf(digestOf(1))).toEqual([path]);
    expect(store.finalPath(store.temporaryPath(), digestOf(1))).toBe(path);
  });

  it("gives each compile a unique temporary path in the artifact directory", () => {
    const { store } = open();

    const paths = Array.from({ length: 100 }, () => store.temporaryPath());

    expect(new Set(paths).size).toBe(100);
    for (const path of paths) {
      expect(dirname(path)).toBe(directory);
      expect(path).toContain("/.tmp-");
      expect(existsSync(path)).toBe(false);
    }
  });

  it("discards a temporary file, and ignores a missing one", async () => {
    const { store } = open();
    const path = store.temporaryPath();
    writeFileSync(path, "half an artifact");

    await store.discard(path);
    await store.discard(path);

    expect(existsSync(path)).toBe(false);
  });
});

describe("engine/artifacts/artifact-store fallback", () => {
  it("switches to a private temporary directory once and logs a warning", () => {
    const { store, lines } = open();

    store.fallBack("no space left on device");
    const fallback = dirname(store.temporaryPath());
    store.fallBack("still no space");

    expect(fallback).not.toBe(directory);
    expect(dirname(fallback)).toBe(tmpdir());
    expect(modeOf(fallback)).toBe(0o700);
    expect(store.pathsOf(digestOf(1)).map(dirname)).toEqual([
      fallback,
      directory,
    ]);
    expect(lines).toEqual([
      {
        level: "warn",
        message:
          "cannot write to the cache directory, artifacts go to a temporary one",
        fields: { directory, fallback, reason: "no space left on device" },
      },
    ]);
    store.close();
  });

  it("with --trust-cache-dir, ignores the fallback of other processes", async () => {
    const others = [open().store, open({ trusted: true }).store];
    for (const other of others) other.fallBack("no space left on device");

    expect(open({ trusted: true }).store.directories()).toEqual([directory]);
    for (const other of others) await other.close();
  });

  it("keeps the cache on close when there was no fallback", () => {
    const { store } = open();
    const [path = ""] = store.pathsOf(digestOf(1));
    writeFileSync(path, "artifact");

    store.close();

    expect(existsSync(path)).toBe(true);
  });

  it("throws when the fallback directory cannot be created either", () => {
    const { store } = open();
    vi.stubEnv("TMPDIR", join(root, "missing"));

    const fall = () => {
      store.fallBack("no space left on device");
    };

    expect(fall).toThrow(EngineError);
    expect(fall).toThrow(/^cannot store artifacts: ENOENT$/);
    expect(dirname(store.temporaryPath())).toBe(directory);
  });
});
