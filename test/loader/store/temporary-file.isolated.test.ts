import type { PathLike } from "node:fs";
import type * as fsPromises from "node:fs/promises";
import path from "node:path";
import { beforeEach, describe, expect, it, vi } from "vitest";
import { createAccessStore } from "../../../src/loader/store/access-store.js";
import { createBlobStore } from "../../../src/loader/store/blob-store.js";
import { createManifestStore } from "../../../src/loader/store/manifest-store.js";
import { createPointerStore } from "../../../src/loader/store/pointer-store.js";
import { manualClock, recordingLogger } from "./fixtures.js";
import { chunksOf } from "./store-content.js";
import { tempDir } from "../../support/harness/workspace.js";
import { sha256 } from "../../support/digest.js";

/** The sync and rename calls, in order. */
const operations = vi.hoisted((): string[] => []);

vi.mock("node:fs/promises", async (original) => {
  const real = await original<typeof fsPromises>();
  const open: typeof real.open = async (filePath, ...rest) => {
    const handle = await real.open(filePath, ...rest);
    const sync = handle.sync.bind(handle);
    handle.sync = async () => {
      operations.push(`sync ${nameOf(filePath)}`);
      await sync();
    };
    return handle;
  };
  const rename: typeof real.rename = async (from, to) => {
    operations.push(
      `rename ${nameOf(from)} in ${nameOf(path.dirname(String(to)))}`,
    );
    await real.rename(from, to);
  };
  return { ...real, open, rename };
});

/** The base name, with a temporary file's random suffix removed. */
function nameOf(filePath: PathLike): string {
  return path.basename(String(filePath)).replace(/^\.tmp-.*$/u, ".tmp");
}

describe("loader/store durability across a power failure", () => {
  const { logger } = recordingLogger();

  beforeEach(() => {
    operations.length = 0;
  });

  it.each<{
    directory: string;
    write: (cacheDir: string) => Promise<unknown>;
  }>([
    {
      directory: "blobs",
      write: (cacheDir: string) =>
        createBlobStore({ cacheDir }, manualClock(), logger).write(
          sha256("module"),
          chunksOf("mod", "ule"),
        ),
    },
    {
      directory: "manifests",
      write: (cacheDir) =>
        createManifestStore(cacheDir, manualClock(), logger).write(
          sha256("{}"),
          Buffer.from("{}"),
        ),
    },
    {
      directory: "refs",
      write: (cacheDir) =>
        createPointerStore(cacheDir, manualClock(), logger).write(
          "ghcr.io/acme/greeter:v1",
          sha256("manifest"),
          Date.now(),
        ),
    },
    {
      directory: "access",
      write: (cacheDir) =>
        createAccessStore(cacheDir, manualClock(), logger).record(
          {
            location: "ghcr.io/acme/greeter",
            digest: sha256("module"),
            identity: "anonymous",
          },
          Date.now(),
        ),
    },
  ])(
    "syncs a file in $directory before renaming it, and syncs the directory afterwards",
    async ({ directory, write }) => {
      await write(tempDir());

      expect(operations).toEqual([
        "sync .tmp",
        `rename .tmp in ${directory}`,
        `sync ${directory}`,
      ]);
    },
  );
});
