import { beforeEach, describe, expect, it } from "vitest";
import { refuse } from "../../../src/loader/error.js";
import {
  type BlobStore,
  createBlobStore,
  storeIfPossible,
} from "../../../src/loader/store/blob-store.js";
import { manualClock, recordingLogger } from "./fixtures.js";
import { chunksOf } from "./store-content.js";
import { tempDir } from "../../support/harness/workspace.js";
import { sha256 } from "../../support/digest.js";

const CONTENT = "content";
const DIGEST = sha256(CONTENT);

let log: ReturnType<typeof recordingLogger>;
let store: BlobStore;

beforeEach(() => {
  log = recordingLogger();
  const options = { cacheDir: tempDir(), kind: "manifests" } as const;
  store = createBlobStore(options, manualClock(), log.logger);
});

function keep(changed: Partial<BlobStore> = {}, content = CONTENT) {
  return storeIfPossible(
    { ...store, ...changed },
    DIGEST,
    chunksOf(content),
    log.logger,
  );
}

describe("loader/store/blob-store storeIfPossible", () => {
  it("stores the content without logging", async () => {
    await keep();

    const stored = await store.read(DIGEST, 100);
    expect(Buffer.from(stored ?? []).toString()).toBe(CONTENT);
    expect(log.lines).toEqual([]);
  });

  it("logs a warning and succeeds when the disk is not writable", async () => {
    await keep({
      write: () => Promise.reject(refuse("cache-unwritable", "no space left")),
    });

    expect(log.lines).toEqual([
      {
        level: "warn",
        message: "cannot cache downloaded content on disk",
        fields: { digest: DIGEST, reason: "no space left" },
      },
    ]);
  });

  it.each([
    { name: "another LoaderError", error: refuse("module-empty", "no bytes") },
    { name: "an unexpected error", error: new TypeError("cache-unwritable") },
  ])("rethrows $name", async ({ error }) => {
    await expect(keep({ write: () => Promise.reject(error) })).rejects.toBe(
      error,
    );
    expect(log.lines).toEqual([]);
  });

  it("refuses content that does not match the digest", async () => {
    await expect(keep({}, "other")).rejects.toMatchObject({
      code: "digest-mismatch",
    });
    expect(await store.read(DIGEST, 100)).toBeNull();
  });
});
