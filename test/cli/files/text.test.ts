import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { beforeEach, describe, expect, it } from "vitest";

import { FileError } from "../../../src/cli/files/error.js";
import {
  maxFileBytes,
  readFileText,
  readStreamText,
} from "../../../src/cli/files/text.js";
import { inputFilesAt } from "../../../src/cli/files/directories/input-files.js";
import { OBJECTS } from "../../../src/cli/files/directories/wanted.js";
import { createSkipCounter } from "../../../src/cli/files/directories/skipped.js";
import { tempDir } from "../../support/harness/workspace.js";

let dir: string;
beforeEach(() => {
  dir = tempDir();
});

async function write(name: string, content: string | Uint8Array) {
  const file = join(dir, name);
  await writeFile(file, content);
  return file;
}

async function* streamOf(...chunks: Uint8Array[]) {
  yield* await Promise.resolve(chunks);
}

const yamlFiles = (location: string) =>
  inputFilesAt(location, OBJECTS, {}, createSkipCounter());

describe("cli/files/text", () => {
  it("decodes UTF-8 across chunk boundaries and drops the leading byte order mark", async () => {
    const file = await write("a.yaml", "\uFEFFé\uFEFF");
    const bytes = Buffer.from("é€");

    expect(await readFileText(file)).toBe("é\uFEFF");
    expect(
      await readStreamText(
        streamOf(bytes.subarray(0, 3), bytes.subarray(3)),
        "<stdin>",
      ),
    ).toBe("é€");
  });

  it.each([
    { name: "an overlong UTF-8 encoding", bytes: [0xc0, 0xaf] },
    { name: "a truncated UTF-8 character", bytes: [0x61, 0xe2, 0x82] },
    { name: "a truncated UTF-16 character", bytes: [0xff, 0xfe, 0x61] },
    { name: "a surrogate encoded in UTF-8", bytes: [0xed, 0xa0, 0x80] },
  ])("refuses $name", async ({ bytes }) => {
    const reading = readStreamText(streamOf(Uint8Array.from(bytes)), "<stdin>");

    await expect(reading).rejects.toThrow("<stdin>: expected UTF-8 text");
    await expect(reading).rejects.toThrow(FileError);
  });

  it("decodes UTF-16 with a byte order mark", async () => {
    const bytes = Buffer.from("\uFEFFa: é\r\n", "utf16le");

    expect(await readStreamText(streamOf(bytes), "f")).toBe("a: é\r\n");
    expect(await readStreamText(streamOf(bytes.swap16()), "f")).toBe(
      "a: é\r\n",
    );
  });

  it("accepts 16 MiB and refuses one byte more", async () => {
    const chunk = new Uint8Array(maxFileBytes / 4).fill(0x61);
    const four = [chunk, chunk, chunk, chunk];

    const text = await readStreamText(streamOf(...four), "f");

    expect(text).toHaveLength(maxFileBytes);
    await expect(
      readStreamText(streamOf(...four, Uint8Array.of(0x61)), "f"),
    ).rejects.toThrow(
      "f: expected at most 16777216 bytes (16 MiB), got more: check that this is the right file, or split it",
    );
  });

  it("stops reading an endless stream at the size limit", async () => {
    let chunks = 0;
    async function* endless() {
      for (;;) {
        chunks += 1;
        yield await Promise.resolve(new Uint8Array(1024 * 1024));
      }
    }

    await expect(readStreamText(endless(), "f")).rejects.toThrow("16 MiB");
    expect(chunks).toBe(17);
  });

  it("lists only the YAML files of a directory, in name order", async () => {
    for (const name of ["b.yml", "a.yaml", "c.json", "notes.txt"])
      await write(name, "");
    await mkdir(join(dir, "d.yaml"));

    expect(await yamlFiles(dir)).toEqual([
      join(dir, "a.yaml"),
      join(dir, "b.yml"),
    ]);
    expect(await yamlFiles(join(dir, "c.json"))).toEqual([join(dir, "c.json")]);
  });

  it("reports an unreadable path with control characters escaped", async () => {
    const missing = join(dir, "gone\u001b.yaml");

    await expect(yamlFiles(missing)).rejects.toMatchObject({
      code: "file-unreadable",
      message: expect.stringMatching(
        /^cannot read "[^"]*gone\\u001b\.yaml": ENOENT[ -~]*$/,
      ) as string,
    });
    await expect(readFileText(dir)).rejects.toMatchObject({
      code: "file-unreadable",
      message: expect.stringContaining(
        "expected a file, got a directory",
      ) as string,
    });
    await expect(yamlFiles(dir)).rejects.toMatchObject({
      code: "file-invalid",
      message: expect.stringContaining("got none") as string,
    });
  });
});
