import { execFileSync } from "node:child_process";
import {
  chmod,
  mkdir,
  readdir,
  readFile,
  rmdir,
  symlink,
  writeFile,
} from "node:fs/promises";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import {
  type OutputContent,
  type OutputFile,
  requireWritable,
  writeOutputFiles,
} from "../../../src/cli/files/output-file.js";
import { dirOf } from "../../support/harness/workspace.js";

const CHUNKS = [Buffer.from("one "), Buffer.from("two")];
const NOBODY = 65_534;

function output(path: string, options: Partial<OutputFile> = {}): OutputFile {
  const advice = "--force replaces it";
  return { path, flag: "--output-file", replaces: false, advice, ...options };
}

/** Writes the files and returns the path and size of each. */
async function write(...contents: readonly OutputContent[]) {
  const written: [string, number][] = [];
  await writeOutputFiles(contents, (path, sizeBytes) => {
    written.push([path, sizeBytes]);
  });
  return written;
}

describe("cli/files/output-file writeOutputFiles", () => {
  it("writes all chunks and leaves no temporary file", async () => {
    const dir = dirOf();
    const path = join(dir, "f");

    const written = await write({ file: output(path), chunks: CHUNKS });

    expect(written).toEqual([[path, 7]]);
    expect(await readFile(path, "utf8")).toBe("one two");
    expect(await readdir(dir)).toEqual(["f"]);
  });

  it("replaces an existing file when overwriting is allowed", async () => {
    const dir = dirOf({ f: "old and longer" });
    const file = output(join(dir, "f"), { replaces: true });

    await write({ file, chunks: CHUNKS });

    expect(await readFile(join(dir, "f"), "utf8")).toBe("one two");
    expect(await readdir(dir)).toEqual(["f"]);
  });

  it("does not overwrite a file that was created during the write", async () => {
    const dir = dirOf();
    const path = join(dir, "f");
    async function* chunks() {
      yield Buffer.from("new");
      await writeFile(path, "came meanwhile");
    }

    await expect(
      write({ file: output(path), chunks: chunks() }),
    ).rejects.toThrow(`"${path}" already exists`);

    expect(await readFile(path, "utf8")).toBe("came meanwhile");
    expect(await readdir(dir)).toEqual(["f"]);
  });

  it("replaces a symlink instead of writing through it", async () => {
    const dir = dirOf({ target: "target" });
    await symlink("target", join(dir, "f"));
    const file = output(join(dir, "f"), { replaces: true });

    await write({ file, chunks: CHUNKS });

    expect(await readFile(join(dir, "target"), "utf8")).toBe("target");
    expect(await readFile(join(dir, "f"), "utf8")).toBe("one two");
  });

  it("keeps the old file and leaves no temporary file when the content stream throws", async () => {
    const dir = dirOf({ f: "old" });
    const file = output(join(dir, "f"), { replaces: true });
    async function* chunks() {
      yield Buffer.from("half");
      throw new Error("broken");
    }

    await expect(write({ file, chunks: chunks() })).rejects.toThrow("broken");

    expect(await readdir(dir)).toEqual(["f"]);
    expect(await readFile(join(dir, "f"), "utf8")).toBe("old");
  });

  it("changes no file when the last of several cannot be written", async () => {
    const dir = dirOf({ old: "old" });
    await mkdir(join(dir, "sub"));
    const first = output(join(dir, "new"));
    const second = output(join(dir, "old"), { replaces: true });
    const third = output(join(dir, "sub", "f"), { flag: "--manifest-file" });
    async function* chunks() {
      await rmdir(join(dir, "sub"));
      yield Buffer.from("new");
    }

    await expect(
      write(
        { file: first, chunks: chunks() },
        { file: second, chunks: CHUNKS },
        { file: third, chunks: CHUNKS },
      ),
    ).rejects.toMatchObject({
      name: "FileError",
      message: expect.stringContaining(
        `--manifest-file: cannot write "${third.path}": ENOENT`,
      ) as string,
    });

    expect(await readdir(dir)).toEqual(["old"]);
    expect(await readFile(join(dir, "old"), "utf8")).toBe("old");
  });

  it("writes a file with a 255-character name", async () => {
    const dir = dirOf();
    const name = "x".repeat(255);

    await write({ file: output(join(dir, name)), chunks: CHUNKS });

    expect(await readdir(dir)).toEqual([name]);
  });
});

describe("cli/files/output-file requireWritable", () => {
  it("accepts a new path and a replaceable file without writing anything", async () => {
    const dir = dirOf({ old: "old" });

    await requireWritable(output(join(dir, "new")));
    await requireWritable(output(join(dir, "old"), { replaces: true }));

    expect(await readdir(dir)).toEqual(["old"]);
  });

  it.each([
    {
      name: "an empty path",
      path: () => "",
      want: () => '--output-file: expected the path of a file, got ""',
    },
    {
      name: "a path with a trailing slash",
      path: (dir: string) => `${dir}/new/`,
      want: (dir: string) =>
        expect.stringContaining(`file, got "${dir}/new/"`) as string,
    },
    {
      name: "an existing directory",
      path: (dir: string) => dir,
      want: (dir: string) =>
        `--output-file "${dir}": expected a regular file or an unused path, got a directory`,
    },
    {
      name: "a path in a missing directory",
      path: (dir: string) => join(dir, "gone", "f"),
      want: (dir: string) =>
        `--output-file "${dir}/gone/f": expected a directory to write to, "${dir}/gone" does not exist`,
    },
    {
      name: "a path with a file as an ancestor",
      path: (dir: string) => join(dir, "old", "sub", "f"),
      want: (dir: string) =>
        expect.stringContaining(`"${dir}/old/sub" does not exist`) as string,
    },
    {
      name: "a path whose parent is a file",
      path: (dir: string) => join(dir, "old", "f"),
      want: (dir: string) =>
        expect.stringContaining(`"${dir}/old" is not a directory`) as string,
    },
  ])("refuses $name", async ({ path, want }) => {
    const dir = dirOf({ old: "old" });

    await expect(
      requireWritable(output(path(dir), { replaces: true })),
    ).rejects.toMatchObject({ name: "FileError", message: want(dir) });
  });

  it("refuses to replace a named pipe", async () => {
    const pipe = join(dirOf(), "pipe");
    execFileSync("mkfifo", [pipe]);

    await expect(
      requireWritable(output(pipe, { replaces: true })),
    ).rejects.toMatchObject({
      message: expect.stringMatching(/pipe": .* got a special file$/) as string,
    });
  });

  it("refuses a directory without write permission", async () => {
    const dir = dirOf();
    const closed = join(dir, "closed");
    await mkdir(closed, { mode: 0o555 });
    await chmod(dir, 0o755);

    await asOrdinaryUser(() =>
      expect(requireWritable(output(join(closed, "f")))).rejects.toMatchObject({
        message: expect.stringContaining(
          `"${closed}" cannot be written to (EACCES)`,
        ) as string,
      }),
    );
  });

  it("refuses a file name that is too long", async () => {
    const dir = dirOf();

    await expect(
      requireWritable(output(join(dir, "x".repeat(256)))),
    ).rejects.toThrow(/^--output-file: cannot write "[^"]*x": ENAMETOOLONG/);
  });

  it.each(["a file", "a dangling symlink"])(
    "refuses to replace %s unless overwriting is allowed",
    async (what) => {
      const dir = dirOf();
      const path = join(dir, "f");
      if (what === "a file") await writeFile(path, "old");
      else await symlink("nowhere", path);

      await expect(requireWritable(output(path))).rejects.toThrow(
        `"${path}" already exists: --force replaces it`,
      );
      await requireWritable(output(path, { replaces: true }));
    },
  );
});

/** Runs `act` as an unprivileged user, because root can write anywhere. */
async function asOrdinaryUser(act: () => Promise<void>): Promise<void> {
  if (process.geteuid?.() !== 0) {
    await act();
    return;
  }
  process.seteuid?.(NOBODY);
  try {
    await act();
  } finally {
    process.seteuid?.(0);
  }
}
