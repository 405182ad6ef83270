import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import path from "node:path";

import { describe, expect, it } from "vitest";

import { createManifestStore } from "../../../src/loader/store/manifest-store.js";
import { sha256 } from "../../support/digest.js";
import { tempDir } from "../../support/harness/workspace.js";
import { manualClock, recordingLogger } from "./fixtures.js";
import { fileNameOf } from "./store-content.js";

const DIGEST = sha256("{}");

function open() {
  const { lines, logger } = recordingLogger();
  const store = createManifestStore(tempDir(), manualClock(), logger);
  const file = path.join(store.records.directory, fileNameOf("{}"));
  return { file, lines, store };
}

describe("loader/store/manifest-store", () => {
  it.each(["{}", ""])("returns %j only within maxBytes", async (text) => {
    const { lines, store } = open();
    expect(await store.read(sha256(text), 100)).toBeNull();

    await store.write(sha256(text), Buffer.from(text));

    expect(await store.read(sha256(text), text.length - 1)).toBeNull();
    expect(await store.read(sha256(text), text.length)).toEqual(
      Buffer.from(text),
    );
    expect(lines).toEqual([]);
  });

  it("removes a file that does not match its digest", async () => {
    const { file, lines, store } = open();
    writeFileSync(file, "[]");

    expect(await store.read(DIGEST, 100)).toBeNull();

    expect(existsSync(file)).toBe(false);
    expect(store.use(DIGEST)).toBe(false);
    expect(lines).toMatchObject([
      { level: "warn", fields: { expected: DIGEST, got: sha256("[]") } },
    ]);
  });

  it.each([
    {
      name: "a symbolic link to the correct content",
      put(file: string) {
        writeFileSync(`${file}.target`, "{}");
        symlinkSync(`${file}.target`, file);
      },
    },
    { name: "a directory", put: (file) => mkdirSync(file) },
    { name: "a FIFO", put: (file) => execFileSync("mkfifo", [file]) },
  ])("ignores $name", async ({ put }) => {
    const { file, store } = open();
    put(file);

    expect(await store.read(DIGEST, 100)).toBeNull();
  });
});
