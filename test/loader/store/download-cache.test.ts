import { rmdirSync } from "node:fs";
import { pipeline } from "node:stream/promises";

import { expect, it } from "vitest";

import { createRig } from "../pulling.js";
import { fileNameOf } from "./store-content.js";

it("stores no blob that does not match its name", async () => {
  const { blobs } = createRig().loader().loader.downloadCache();
  const file = { name: fileNameOf("module"), modifiedAtMs: 0 };

  await expect(
    blobs.add(file, (to) => pipeline(["other"], to)),
  ).rejects.toThrow("does not match");
  expect(await blobs.list()).toEqual([]);
});

it.each([
  [`../access/${"0".repeat(64)}`, "expected the name of a cache record"],
  ["access/salt", "expected the name of a cache record"],
  [`manifests/${fileNameOf("other")}`, "does not match"],
  [`refs/${"0".repeat(64)}.json`, "ENOENT"],
])("stores no record %s: %s", async (name, want) => {
  const rig = createRig();
  const cache = rig.loader().loader.downloadCache();
  rmdirSync(`${rig.cacheDir}/refs`);

  await expect(cache.addRecord(name, Buffer.from("{}"), 0)).rejects.toThrow(
    want,
  );
});
