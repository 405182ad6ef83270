import { rmdirSync } from "node:fs";
import { pipeline } from "node:stream/promises";

import { expect, it } from "vitest";

import { openDownloadCache } from "../../../src/loader/store/download-cache.js";
import { tempDir } from "../../support/harness/workspace.js";
import { fileNameOf } from "./store-content.js";

it("stores no blob that does not match its name", async () => {
  const { blobs } = openDownloadCache(tempDir());
  const file = { name: fileNameOf("module"), modifiedAtMs: 0 };

  await expect(
    blobs.add(file, (to) => pipeline(["other"], to)),
  ).rejects.toThrow("does not match");
  expect(await blobs.list()).toEqual([]);
});

it.each([
  ["access/salt", "expected the name of a cache record"],
  [`manifests/${fileNameOf("other")}`, "does not match"],
  [`refs/${"0".repeat(64)}.json`, "ENOENT"],
])("stores no record %s: %s", async (name, want) => {
  const dir = tempDir();
  const cache = openDownloadCache(dir);
  rmdirSync(`${dir}/refs`);
  const record = { name, content: Buffer.from("{}"), modifiedAtMs: 0 };

  await expect(cache.addRecord(record)).rejects.toThrow(want);
});
