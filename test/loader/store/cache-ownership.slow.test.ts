import { chownSync } from "node:fs";

import { describe, expect, it } from "vitest";

import { whyUntrusted } from "../../../src/engine/artifacts/artifact-store.js";
import { openCacheDir } from "../../../src/loader/store/cache-dir.js";
import { tempDir } from "../../support/harness/workspace.js";

// Only root can give a directory to another user.
describe.runIf(process.geteuid?.() === 0)("cache ownership", () => {
  it("refuses a --cache-dir owned by another user, with a remedy that works", () => {
    const cacheDir = tempDir();
    chownSync(cacheDir, 65_534, 65_534);

    expect(() => openCacheDir(cacheDir, "blobs")).toThrow(
      "belongs to another user (65534): set --cache-dir to a new subdirectory",
    );
    expect(openCacheDir(`${cacheDir}/own`, "blobs")).toBe(
      `${cacheDir}/own/blobs`,
    );
  });

  it("does not trust a directory owned by another user", () => {
    const cacheDir = tempDir();
    chownSync(cacheDir, 4_000_001, 0);

    expect(whyUntrusted(cacheDir)).toBe("it belongs to another user (4000001)");
  });
});
