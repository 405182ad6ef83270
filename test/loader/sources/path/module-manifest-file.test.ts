import { execFileSync } from "node:child_process";
import {
  mkdirSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";
import { beforeEach, describe, expect, it } from "vitest";
import {
  LoaderError,
  type LoaderErrorCode,
} from "../../../../src/loader/index.js";
import {
  createModuleManifestFiles,
  readVerified,
} from "../../../../src/loader/sources/path/module-manifest-file.js";
import type {
  Clock,
  ModuleManifestBytes,
  ModuleFile,
} from "../../../../src/common/ports.js";
import { scopeFromSignal } from "../../../../src/common/request-scope.js";
import { LINK_OUTSIDE, NUL_IN_PATH, PATH_OUTSIDE } from "./messages.js";
import { tempDir } from "../../../support/harness/workspace.js";
import { sha256 } from "../../../support/digest.js";

const HOUR_MS = 3_600_000;
const MAX_BYTES = 65_536;

let root: string;
/** The --module-dir, with symbolic links resolved. */
let dir: string;

const outside = (manifestPath: string) =>
  `module.manifestPath ${manifestPath}: ${PATH_OUTSIDE}`;
const tooLarge = (manifestPath: string, sizeBytes: number) =>
  `module.manifestPath ${manifestPath}: the file has ${sizeBytes} bytes, a module manifest may have 65536`;

describe("loader/sources/path/module-manifest-file", () => {
  beforeEach(() => {
    root = tempDir();
    dir = path.join(root, "modules");
    mkdirSync(dir);
  });

  it("returns a file's bytes and digest", async () => {
    write("sub/wasmfn.yaml", "abi: 2\n");

    const manifest = await read("sub/wasmfn.yaml");

    expect(manifest).toEqual({
      form: "file",
      bytes: Buffer.from("abi: 2\n"),
      digest: sha256("abi: 2\n"),
    });
  });

  it.each([
    {
      name: "a symbolic link to a file inside --module-dir",
      manifestPath: "link.yaml",
    },
  ])("reads $name", async ({ manifestPath }) => {
    write("a.yaml", "a");
    symlinkSync("a.yaml", path.join(dir, "link.yaml"));

    const found = await read(
      typeof manifestPath === "string" ? manifestPath : manifestPath(),
    );

    expect(textOf(found)).toBe("a");
  });

  it("reads a file of exactly the size limit", async () => {
    write("a.yaml", "x".repeat(MAX_BYTES));

    expect((await read("a.yaml")).bytes).toHaveLength(MAX_BYTES);
  });

  it("does not read an unchanged file again", async () => {
    const manifestOf = createReader();
    write("a.yaml", "a");

    const before = await manifestOf("a.yaml");
    const after = await manifestOf("a.yaml");

    expect(after).toBe(before);
  });

  it("caches several module manifests independently", async () => {
    const manifestOf = createReader();
    const names = ["a", "b", "c"];
    for (const name of names) write(name, name);

    for (const name of [...names, ...names])
      expect(textOf(await manifestOf(name))).toBe(name);
  });

  it("reads a module manifest again after it was evicted", async () => {
    const manifestOf = createReader();
    const names = Array.from({ length: 70 }, (_, i) => `m${String(i)}`);
    for (const name of names) write(name, name.padEnd(MAX_BYTES));

    const first = await manifestOf("m0");
    for (const name of names) await manifestOf(name);
    const again = await manifestOf("m0");

    expect(again).not.toBe(first);
    expect(again).toEqual(first);
  });

  describe("immediately detects that a file", () => {
    it("was rewritten with the same size", async () => {
      const manifestOf = createReader({ nowMs: Date.now });
      const texts: string[] = [];

      for (let i = 0; i < 20; i++) {
        write("a.yaml", String(i % 10));
        texts.push(textOf(await manifestOf("a.yaml")));
      }

      expect(texts).toEqual(texts.map((_, i) => String(i % 10)));
    });

    it("was replaced by another with the same size and modification time", async () => {
      const manifestOf = createReader();
      const then = new Date("2020-01-01T00:00:00Z");
      for (const name of ["a.yaml", "b.yaml"]) {
        write(name, name.slice(0, 1));
        utimesSync(path.join(dir, name), then, then);
      }

      const before = await manifestOf("a.yaml");
      renameSync(path.join(dir, "b.yaml"), path.join(dir, "a.yaml"));
      const after = await manifestOf("a.yaml");

      expect([textOf(before), textOf(after)]).toEqual(["a", "b"]);
    });

    it("was removed", async () => {
      const manifestOf = createReader();
      write("a.yaml", "a");

      await manifestOf("a.yaml");
      rmSync(path.join(dir, "a.yaml"));

      await expect(manifestOf("a.yaml")).rejects.toMatchObject({
        code: "module-not-found",
      });
    });
  });

  describe("refuses", () => {
    it.each([
      {
        name: "a missing file",
        manifestPath: "missing.yaml",
        code: "module-not-found",
        want: "module.manifestPath missing.yaml: no such file under --module-dir",
      },
      {
        name: "a path that escapes with ..",
        manifestPath: "../secret",
        code: "path-outside-module-dir",
        want: outside("../secret"),
      },
      {
        name: "a symbolic link that points outside",
        manifestPath: "out",
        code: "path-outside-module-dir",
        want: `module.manifestPath out: ${LINK_OUTSIDE}`,
      },
      {
        name: "a FIFO, without waiting for a writer",
        manifestPath: "fifo",
        code: "module-not-regular",
        want: "module.manifestPath fifo: expected a regular file, got a FIFO",
      },
      {
        name: "an empty file",
        manifestPath: "empty",
        code: "module-empty",
        want: "module.manifestPath empty: the file is empty",
      },
      {
        name: "a file one byte too large",
        manifestPath: "large",
        code: "module-too-large",
        want: tooLarge("large", 65537),
      },
      {
        name: "a path with a NUL and a line break",
        manifestPath: "a\0\nb",
        code: "path-invalid",
        want: `module.manifestPath a\\u0000\\u000ab: ${NUL_IN_PATH}`,
      },
    ] satisfies {
      name: string;
      manifestPath: string;
      code: LoaderErrorCode;
      want: string;
    }[])("$name", async ({ manifestPath, code, want }) => {
      write("empty", "");
      write("large", "x".repeat(MAX_BYTES + 1));
      write("huge", "");
      truncateSync(path.join(dir, "huge"), 2 ** 40);
      mkdirSync(path.join(dir, "sub"));
      writeFileSync(path.join(root, "secret"), "hunter2");
      symlinkSync("../secret", path.join(dir, "out"));
      execFileSync("mkfifo", [path.join(dir, "fifo")]);

      expect(await refusal(read(manifestPath))).toMatchObject({
        code,
        message: `cannot resolve module: ${want}`,
      });
    });

    it("a cancelled request", async () => {
      write("a.yaml", "a");
      const manifestOf = createReader({ signal: AbortSignal.abort() });

      expect(await refusal(manifestOf("a.yaml"))).toMatchObject({
        code: "resolve-cancelled",
        message: expect.stringContaining(
          "module.manifestPath a.yaml: the request ended",
        ) as string,
      });
    });
  });

  describe("refuses a file that, after it was hashed,", () => {
    const CHANGED = {
      code: "module-changed",
      message:
        "cannot resolve module: module.manifestPath a.yaml: the file changed while it was being read",
    };

    it.each([
      { name: "was rewritten", content: "b: 1" },
      { name: "was truncated", content: "a:" },
      { name: "was emptied", content: "" },
    ])("$name", async ({ content }) => {
      const file = found("a: 1");
      write("a.yaml", content);

      expect(await refusal(readVerified(file, "a.yaml"))).toMatchObject(
        CHANGED,
      );
    });

    it("was removed", async () => {
      const file = found("a: 1");
      rmSync(file.filePath);

      expect(await refusal(readVerified(file, "a.yaml"))).toMatchObject({
        code: "module-unreadable",
        message:
          "cannot resolve module: module.manifestPath a.yaml: the file cannot be read (ENOENT)",
      });
    });

    it("was replaced by a symbolic link", async () => {
      const file = found("a: 1");
      write("b.yaml", "a: 1");
      rmSync(file.filePath);
      symlinkSync("b.yaml", file.filePath);

      expect(await refusal(readVerified(file, "a.yaml"))).toMatchObject({
        code: "module-unreadable",
        message:
          "cannot resolve module: module.manifestPath a.yaml: the file cannot be read (ELOOP)",
      });
    });
  });

  it("reads only the original size of a file that grew after it was hashed", async () => {
    const file = found("a: 1");
    write("a.yaml", `a: 1${"x".repeat(1000)}`);

    expect(Buffer.from(await readVerified(file, "a.yaml")).toString()).toBe(
      "a: 1",
    );
  });
});

interface ReaderOptions {
  readonly nowMs?: Clock["nowMs"];
  readonly signal?: AbortSignal;
}

/** By default the clock is an hour ahead, so that the digests of new files are cached. */
function createReader(options: ReaderOptions = {}) {
  const nowMs = options.nowMs ?? (() => Date.now() + HOUR_MS);
  const files = createModuleManifestFiles(dir, { nowMs, monotonicMs: nowMs });
  const signal = options.signal ?? new AbortController().signal;
  return (manifestPath: string): Promise<ModuleManifestBytes> =>
    files.read(manifestPath, scopeFromSignal(Infinity, signal));
}

function read(manifestPath: string): Promise<ModuleManifestBytes> {
  return createReader()(manifestPath);
}

/** Writes `a.yaml` and returns it as a resolved file. */
function found(content: string): ModuleFile {
  write("a.yaml", content);
  const filePath = path.join(dir, "a.yaml");
  return {
    digest: sha256(content),
    filePath,
    sizeBytes: statSync(filePath).size,
    description: "Path a.yaml",
  };
}

async function refusal(result: Promise<unknown>): Promise<LoaderError> {
  const outcome: unknown = await result.catch((error: unknown) => error);
  if (outcome instanceof LoaderError) return outcome;
  throw new Error(`no LoaderError but ${JSON.stringify(outcome)}`, {
    cause: outcome,
  });
}

function write(name: string, content: string): void {
  const file = path.join(dir, name);
  mkdirSync(path.dirname(file), { recursive: true });
  writeFileSync(file, content);
}

function textOf({ bytes }: ModuleManifestBytes): string {
  return Buffer.from(bytes).toString();
}
