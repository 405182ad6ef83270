import {
  copyFileSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";
import { beforeEach, describe, expect, it } from "vitest";
import { createTestLoader, openScope } from "../loading.js";
import { tempDir } from "../../support/harness/workspace.js";
import { sha256 } from "../../support/digest.js";

const MIB = 1024 * 1024;
const HOUR_MS = 3_600_000;
const KEY = Buffer.from("hunter2".padEnd(32));
const TRUSTED = Buffer.alloc(0);

let moduleDir: string;
let cacheDir: string;

describe("loader/store/file-digests: digests of files across restarts", () => {
  beforeEach(() => {
    const dir = tempDir();
    moduleDir = path.join(dir, "modules");
    cacheDir = path.join(dir, "cache");
    mkdirSync(moduleDir);
  });

  it.each([
    { name: "with a key", key: KEY },
    { name: "in a trusted directory", key: TRUSTED },
  ])(
    "does not hash a large file again after a restart, $name",
    async ({ key }) => {
      const digest = write("a.wasm", "a");

      expect(await start({ key })).toEqual({ digest, wasRead: true });
      expect(await start({ key })).toEqual({ digest, wasRead: false });
    },
  );

  it.each([
    { name: "no key", key: null },
    { name: "another key", key: Buffer.from("other".padEnd(32)) },
    {
      name: "a key, if the records were written without one in a trusted directory",
      before: TRUSTED,
      key: KEY,
    },
  ])(
    "ignores earlier records when restarted with $name",
    async ({ before = KEY, key }) => {
      const digest = write("a.wasm", "a");
      await start({ key: before });

      expect(await start({ key })).toEqual({ digest, wasRead: true });
    },
  );

  it("stores no record without a key", async () => {
    write("a.wasm", "a");

    await start({ key: null });

    expect(records()).toEqual([]);
  });

  it.each([
    {
      name: "smaller than 1 MiB",
      change: () => write("a.wasm", "a", MIB - 1),
    },
    { name: "that was just written", change: () => undefined, aheadMs: 0 },
    {
      name: "with a change time in the future",
      change: () => undefined,
      aheadMs: -HOUR_MS,
    },
  ])("stores no record for a file $name", async ({ change, aheadMs }) => {
    write("a.wasm", "a");
    change();

    await start({ aheadMs });

    expect(records()).toEqual([]);
  });

  it.each([
    { name: "rewritten", change: () => write("a.wasm", "b") },
    {
      name: "rewritten with its modification time restored",
      change() {
        const { atime, mtime } = lstatSync(path.join(moduleDir, "a.wasm"));
        const digest = write("a.wasm", "b");
        utimesSync(path.join(moduleDir, "a.wasm"), atime, mtime);
        return digest;
      },
    },
    {
      name: "replaced",
      change() {
        rmSync(path.join(moduleDir, "a.wasm"));
        return write("a.wasm", "b");
      },
    },
  ])("hashes a file again that was $name", async ({ change }) => {
    write("a.wasm", "a");
    await start();

    const digest = change();

    expect(await start()).toEqual({ digest, wasRead: true });
    expect(await start()).toEqual({ digest, wasRead: false });
  });

  it.each([
    { name: "truncated", damage: (file: string) => truncateSync(file, 40) },
    { name: "empty", damage: (file: string) => truncateSync(file, 0) },
    {
      name: "not a JSON object",
      damage: (file: string) => writeFileSync(file, "7"),
    },
    {
      name: "missing its MAC",
      damage: (file: string) => edit(file, { mac: undefined }),
    },
    {
      name: "forged to name another module",
      damage: (file: string) =>
        edit(file, { digest: `sha256:${"0".repeat(64)}` }),
    },
    {
      name: "copied from another file's record",
      async damage(file: string) {
        write("b.wasm", "b");
        await start({ module: "b.wasm" });
        const [other = ""] = records().filter((name) => name !== file);
        copyFileSync(other, file);
      },
    },
  ])("hashes the file again if its record is $name", async ({ damage }) => {
    const digest = write("a.wasm", "a");
    await start();
    const [record = ""] = records();

    await damage(record);

    expect(await start()).toEqual({ digest, wasRead: true });
    expect(await start()).toEqual({ digest, wasRead: false });
  });

  it("hashes the file on every start if the record cannot be written", async () => {
    const digest = write("a.wasm", "a");
    await start();
    const [record = ""] = records();
    rmSync(record);
    // Not even root can rename a file over a non-empty directory.
    mkdirSync(path.join(record, "in the way"), { recursive: true });

    expect(await start()).toEqual({ digest, wasRead: true });
    expect(await start()).toEqual({ digest, wasRead: true });
    expect(records()).toEqual([record]);
  });
});

interface StartOptions {
  readonly module?: string;
  readonly key?: Uint8Array | null;
  /** How far the clock is ahead. The default makes every file old enough to be cached. */
  readonly aheadMs?: number | undefined;
}

/** Resolves a module with a new loader. Returns its digest and whether the file was hashed. */
async function start({
  module = "a.wasm",
  key = KEY,
  aheadMs = HOUR_MS,
}: StartOptions = {}) {
  const { loader, counted, advance } = createTestLoader({
    cacheDir,
    moduleDir,
    maxModuleBytes: 4 * MIB,
    fileDigestKey: key,
  });
  advance(aheadMs);
  const { module: found } = await loader.resolve(
    { type: "Path", path: module, manifestPath: null },
    { credentialOf: () => null, redirectPolicy: null },
    openScope(),
  );
  await loader.close();
  return { digest: found.digest, wasRead: counted.includes("fetched path") };
}

function write(name: string, letter: string, sizeBytes = MIB): string {
  const content = letter.repeat(sizeBytes);
  writeFileSync(path.join(moduleDir, name), content);
  return sha256(content);
}

/** The paths of all stored records. */
function records(): string[] {
  const directory = path.join(cacheDir, "refs");
  return readdirSync(directory).map((name) => path.join(directory, name));
}

function edit(file: string, fields: Record<string, unknown>): void {
  const record = JSON.parse(readFileSync(file, "utf8")) as object;
  writeFileSync(file, JSON.stringify({ ...record, ...fields }));
}
