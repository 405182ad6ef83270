import {
  chmodSync,
  chownSync,
  mkdirSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";
import { describe, expect, it } from "vitest";
import { openCacheDir } from "../../../src/loader/store/cache-dir.js";
import { tempDir } from "../../support/harness/workspace.js";
import { failOnce } from "../../support/failing-fs.js";

const isRoot = process.getuid?.() === 0;

describe("loader/store/cache-dir", () => {
  it("creates the directory and its parents with mode 0700", () => {
    const cacheDir = path.join(tempDir(), "a", "b");

    const directory = openCacheDir(cacheDir, "blobs");

    expect(directory).toBe(path.join(cacheDir, "blobs"));
    for (const made of [path.dirname(cacheDir), cacheDir, directory])
      expect(modeOf(made)).toBe(0o700);
  });

  it("returns an absolute path for a relative one", () => {
    const cacheDir = tempDir();
    const relative = path.relative(process.cwd(), cacheDir);

    expect(openCacheDir(relative, "refs")).toBe(path.join(cacheDir, "refs"));
  });

  it.each([
    { name: "writable by others", mode: 0o777, want: 0o700 },
    { name: "readable by others", mode: 0o755, want: 0o700 },
    { name: "private", mode: 0o700, want: 0o700 },
    { name: "private and read-only", mode: 0o500, want: 0o500 },
  ])(
    "accepts a directory that is $name, and leaves it private",
    ({ mode, want }) => {
      const directory = existing(mode);

      const opened = openCacheDir(path.dirname(directory), "blobs");

      expect(opened).toBe(directory);
      expect(modeOf(directory)).toBe(want);
    },
  );

  it.each([
    {
      name: "a file",
      put: (at: string) => writeFileSync(at, ""),
      want: "is not a directory",
    },
    {
      name: "a symbolic link to a directory",
      put: (at: string) => symlinkSync(tempDir(), at),
      want: "is not a directory",
    },
    {
      name: "a dangling symbolic link",
      put: (at: string) => symlinkSync("nothing", at),
      want: "cannot be created (EEXIST)",
    },
  ])("refuses $name", ({ put, want }) => {
    const cacheDir = tempDir();
    put(path.join(cacheDir, "blobs"));

    expect(() => openCacheDir(cacheDir, "blobs")).toThrow(
      refusal(`\`${cacheDir}/blobs\` ${want}`),
    );
  });

  it.runIf(process.platform === "linux")(
    "refuses a path where no directory can be created",
    () => {
      expect(() => openCacheDir("/proc/self/nowhere", "blobs")).toThrow(
        refusal("`/proc/self/nowhere/blobs` cannot be created (ENOENT)"),
      );
    },
  );

  it("refuses a path below a regular file", () => {
    const file = path.join(tempDir(), "file");
    writeFileSync(file, "");

    expect(() => openCacheDir(file, "blobs")).toThrow(
      refusal(`\`${file}/blobs\` cannot be created (ENOTDIR)`),
    );
  });

  it("refuses a subdirectory owned by another user", () => {
    // Only root can chown a directory. Other users test with one that root owns.
    const { cacheDir, name, owner } = isRoot
      ? { cacheDir: tempDir(), name: "blobs", owner: 12_345 }
      : { cacheDir: "/", name: "usr", owner: 0 };
    const directory = path.join(cacheDir, name);
    if (isRoot) {
      mkdirSync(directory);
      chownSync(directory, owner, owner);
    }

    expect(() => openCacheDir(cacheDir, name)).toThrow(
      refusal(
        `\`${directory}\` belongs to another user (${owner}): run as user ${owner} (runAsUser in a pod), or use an empty volume that preserves file owners`,
      ),
    );
  });

  it("accepts a read-only mount only if other users cannot write to the directory", () => {
    function openReadOnly(mode) {
      const cacheDir = path.dirname(existing(mode));
      failOnce("chmodSync", "EROFS");
      return openCacheDir(cacheDir, "blobs");
    }

    expect(modeOf(openReadOnly(0o755))).toBe(0o755);
    expect(() => openReadOnly(0o777)).toThrow("cannot be changed (EROFS)");
  });
});

function refusal(reason: string): unknown {
  return expect.objectContaining({
    name: "LoaderError",
    code: "cache-unwritable",
    message: `cannot open the cache directory (--cache-dir): ${reason}`,
  });
}

function existing(mode: number): string {
  const directory = path.join(tempDir(), "blobs");
  mkdirSync(directory);
  chmodSync(directory, mode);
  return directory;
}

function modeOf(file: string): number {
  return statSync(file).mode & 0o777;
}
