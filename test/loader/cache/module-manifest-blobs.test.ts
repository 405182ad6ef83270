import { rmdirSync } from "node:fs";
import { beforeEach, describe, expect, it } from "vitest";
import { type BlobOrigin } from "../../../src/loader/cache/blobs.js";
import {
  createModuleManifestBlobs,
  type ModuleManifestBlobs,
} from "../../../src/loader/cache/module-manifest-blobs.js";
import { refuse } from "../../../src/loader/error.js";
import {
  createManifestStore,
  type ManifestStore,
} from "../../../src/loader/store/manifest-store.js";
import type { Digest } from "../../../src/common/ports.js";
import { openScope } from "../loading.js";
import { manualClock, recordingLogger } from "../store/fixtures.js";
import { chunksOf } from "../store/store-content.js";
import { tempDir } from "../../support/harness/workspace.js";
import { sha256 } from "../../support/digest.js";

const CONTENT = '{"abi":1}';
const DIGEST = sha256(CONTENT);

let cacheDir: string;
let clock: ReturnType<typeof manualClock>;
let log: ReturnType<typeof recordingLogger>;
let store: ManifestStore;
let manifests: ModuleManifestBlobs;

beforeEach(() => {
  cacheDir = tempDir();
  clock = manualClock();
  log = recordingLogger();
  open();
});

/** Opens the cache on the same directory; a second call simulates a restart. */
function open(): void {
  store = createManifestStore(cacheDir, clock, log.logger);
  manifests = createModuleManifestBlobs(store, { budgetMs: 5_000 }, clock);
}

/** An origin that serves one of `contents` per fetch, and records its calls in `seen`. */
function origin(
  contents: readonly string[],
  overrides: Partial<BlobOrigin> = {},
): BlobOrigin & { readonly seen: string[] } {
  const left = [...contents];
  const seen: string[] = [];
  return {
    type: "oci",
    key: "anonymous h.test/a/b",
    mustDownload: () => Promise.resolve(false),
    seen,
    fetch() {
      seen.push("fetch");
      const content = left.shift();
      if (content === undefined)
        return Promise.reject(refuse("module-not-found", "h.test: 404"));
      return Promise.resolve({
        chunks: chunksOf(content.slice(0, 3), content.slice(3)),
        redirectedTo: null,
        discard: () => Promise.resolve(),
        verified() {
          seen.push("verified");
          return Promise.resolve();
        },
      });
    },
    ...overrides,
  };
}

async function textFrom(from: BlobOrigin, digest: Digest = DIGEST) {
  const {
    form,
    bytes,
    digest: got,
  } = await manifests.obtain(digest, "layer", from, openScope());
  return [form, Buffer.from(bytes).toString(), got];
}

describe("loader/cache/module-manifest-blobs", () => {
  it("downloads once, then serves from memory", async () => {
    const from = origin([CONTENT]);

    const first = await textFrom(from);
    await store.write(sha256("another"), Buffer.from("another"));
    const again = await manifests.obtain(DIGEST, "file", from, openScope());

    expect(first).toEqual(["layer", CONTENT, DIGEST]);
    expect(again.form).toBe("file");
    expect(from.seen).toEqual(["fetch", "verified"]);
  });

  it("reads a module manifest from disk after a restart", async () => {
    await textFrom(origin([CONTENT]));
    open();
    const from = origin([]);

    expect(await textFrom(from)).toEqual(["layer", CONTENT, DIGEST]);
    expect(from.seen).toEqual([]);
  });

  it("downloads a cached module manifest if the origin requires it", async () => {
    await textFrom(origin([CONTENT]));
    const mustDownload = () => Promise.resolve(true);
    const good = origin([CONTENT], { mustDownload });
    const bad = origin([], { mustDownload, key: "another place" });

    expect(await textFrom(good)).toEqual(["layer", CONTENT, DIGEST]);
    await expect(textFrom(bad)).rejects.toMatchObject({
      code: "module-not-found",
    });

    expect(good.seen).toEqual(["fetch", "verified"]);
  });

  it("refuses a digest mismatch without caching the content or recording a successful access check", async () => {
    const from = origin(["{}", CONTENT]);

    await expect(textFrom(from)).rejects.toMatchObject({
      code: "digest-mismatch",
      message: `its manifest: digest mismatch, expected ${DIGEST}`,
      detail: `got ${sha256("{}")}`,
    });

    expect(from.seen).toEqual(["fetch"]);
    expect(await store.read(sha256("{}"), 100)).toBeNull();
    expect(await store.read(DIGEST, 100)).toBeNull();
    clock.advance(5_000);
    expect(await textFrom(from)).toEqual(["layer", CONTENT, DIGEST]);
  });

  it("does not retry a failed download", async () => {
    const failure = refuse("registry-unreachable", "h.test: it broke");
    let fetches = 0;
    const from = origin([], {
      fetch() {
        fetches += 1;
        return Promise.reject(failure);
      },
    });

    await expect(textFrom(from)).rejects.toBe(failure);
    await expect(textFrom(from)).rejects.toBe(failure);

    expect(fetches).toBe(1);
  });

  it("logs a warning and serves from memory when the disk is not writable", async () => {
    rmdirSync(store.records.directory);
    const from = origin([CONTENT]);

    await textFrom(from);
    await textFrom(from);

    expect(from.seen).toEqual(["fetch", "verified"]);
    expect(log.lines).toMatchObject([
      {
        level: "warn",
        message: expect.stringContaining(
          "cannot cache downloaded content",
        ) as string,
      },
    ]);
  });

  it("caches an empty module manifest", async () => {
    const from = origin([""]);
    const digest = sha256("");

    await textFrom(from, digest);

    expect(await textFrom(from, digest)).toEqual(["layer", "", digest]);
    expect(from.seen).toEqual(["fetch", "verified"]);
  });
});
