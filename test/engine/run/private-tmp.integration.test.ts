import { execFile } from "node:child_process";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { afterAll, beforeAll, describe, expect, it } from "vitest";

import type { ModuleLease } from "../../../src/engine/index.js";
import {
  messages,
  MiB,
  refusal,
  residentBytes,
  startEngine,
  type CallOptions,
  type TestEngine,
} from "../../support/engine.js";
import { missingTool } from "../../support/tools.js";
import { tempDir } from "../../support/harness/workspace.js";

const source = fileURLToPath(
  new URL("../../guests/tmp/files.c", import.meta.url),
);
const TIMEOUT_MS = 600_000;

/** Runs a scenario in the guest, and returns its report line by line. */
async function runScenario(
  engine: TestEngine,
  lease: ModuleLease,
  request: string,
  options: CallOptions = {},
): Promise<string[]> {
  const response = await engine.run(lease, {
    request: Buffer.from(request),
    privateTmp: true,
    ...options,
  });
  return messages(response).flatMap((message) => message.trimEnd().split("\n"));
}

describe.skipIf(missingTool("clang"))("engine/run/private-tmp C", () => {
  let dir: string;
  let engine: TestEngine;
  let lease: ModuleLease;
  beforeAll(async () => {
    dir = tempDir();
    const module = join(dir, "files.wasm");
    await promisify(execFile)("clang", [
      "--target=wasm32-wasi",
      "-mexec-model=reactor",
      "-Os",
      "-Wall",
      "-Wextra",
      "-Werror",
      "-o",
      module,
      source,
    ]);
    engine = await startEngine();
    lease = await engine.load(await readFile(module));
  }, TIMEOUT_MS);
  afterAll(async () => {
    await engine.close();
  });

  it("supports file and directory operations", async () => {
    expect(await runScenario(engine, lease, "use")).toMatchInlineSnapshot(`
        [
          "/tmp:",
          "/tmp/a.txt: hello, world",
          "again: File exists",
          "append: ok",
          "at 13 of 13",
          "read: Bad file descriptor",
          "/tmp/a.txt: hello, world!",
          "cut: ok",
          "grow: ok",
          "/tmp/a.txt: hello00",
          "mkdir: ok",
          "rename: ok",
          "chdir: ok",
          "b.txt: hello00",
          "/tmp: dir/",
          "/: tmp/",
          "rmdir: Directory not empty",
          "stat: ok",
          "7 bytes, a file: 1",
          "unlink: ok",
          "rmdir: ok",
          "/tmp:",
        ]
      `);
  });

  // Covers wasmtime's advisories GHSA-vqjp-4c8c-hfgg, GHSA-2r75-cxrj-cmph, GHSA-4ch3 and
  // GHSA-m9f7: a trailing slash after a link, followed links, renames across directories, and
  // writes through a read-only descriptor.
  it("gives no access to the host's files", async () => {
    expect(await runScenario(engine, lease, "escape")).toMatchInlineSnapshot(`
        [
          "/etc/passwd: Operation not permitted",
          "../etc/passwd: Operation not permitted",
          "tmp/../../etc/passwd: Operation not permitted",
          "tmp/dir/../../../etc/passwd: Operation not permitted",
          "tmp/file/: Not a directory",
          "tmp/file/../../etc/passwd: Not a directory",
          "etc/passwd: No such file or directory",
          "proc/self/environ: No such file or directory",
          "tmp/\\..\\..\\x: No such file or directory",
          "dir: ok",
          "above dir: Operation not permitted",
          "rename above dir: Operation not permitted",
          "rename to the root: Read-only file system",
          "rename into itself: Invalid argument",
          "rename from outside: Operation not permitted",
          "symlink: Not supported",
          "symlink above: Not supported",
          "link: Not supported",
          "link of a file: Not supported",
          "create in the root: Read-only file system",
          "remove tmp: Directory not empty",
          "open to read: ok",
          "truncate: Bad file descriptor",
          "write: Bad file descriptor",
          "/tmp: file dir/",
        ]
      `);
  });

  it("is empty in each run, also after a trap", async () => {
    const error = await refusal(runScenario(engine, lease, "trap"));
    const left = await runScenario(engine, lease, "use");

    expect(error.code).toBe("run-trap");
    expect(left[0]).toBe("/tmp:");
    expect(await runScenario(engine, lease, "list")).toEqual(["/tmp:"]);
  });

  it.each([
    { memoryMiB: 32, wantMiB: 16 },
    { memoryMiB: 512, wantMiB: 64 },
  ])(
    "limits /tmp to $wantMiB MiB under a memory limit of $memoryMiB MiB",
    async ({ memoryMiB, wantMiB }) => {
      const memoryBytes = memoryMiB * MiB;
      const before = residentBytes();

      const lines = await runScenario(engine, lease, "fill", { memoryBytes });

      expect(lines).toEqual([
        "10 GB: No space left on device",
        "a hole of 10 GB: No space left on device",
        "10 GB by MiB: No space left on device",
        `${wantMiB} MiB`,
        "unlink: ok",
        "later: ok",
      ]);
      expect(residentBytes() - before).toBeLessThan(150 * MiB);
    },
  );

  it("is limited to 1,024 files, and lists all of them", async () => {
    expect(await runScenario(engine, lease, "many")).toEqual([
      "a million files: No space left on device",
      "1024 files",
      "a directory: No space left on device",
      "1024 removed",
      "/tmp:",
    ]);
  });

  it("does not exist unless it is granted", async () => {
    const lines = await runScenario(engine, lease, "use", {
      privateTmp: false,
    });

    expect(lines).toEqual([
      "/tmp: No such file or directory",
      "fopen: No such file or directory",
    ]);
  });
});
