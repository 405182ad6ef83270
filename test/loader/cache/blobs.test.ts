import { readFileSync, writeFileSync } from "node:fs";
import { beforeEach, describe, expect, it } from "vitest";
import {
  type BlobOrigin,
  type Blobs,
  createBlobs,
  type Download,
} from "../../../src/loader/cache/blobs.js";
import { createDownloads } from "../../../src/loader/cache/downloads.js";
import { createUseLog } from "../../../src/loader/cache/use-log.js";
import { refuse } from "../../../src/loader/error.js";
import {
  type BlobStore,
  createBlobStore,
} from "../../../src/loader/store/blob-store.js";
import { createRequestScope } from "../../../src/common/request-scope.js";
import { recordingMetrics } from "../../function/fixtures.js";
import { openScope } from "../loading.js";
import { manualClock, recordingLogger } from "../store/fixtures.js";
import { chunksOf } from "../store/store-content.js";
import { tempDir } from "../../support/harness/workspace.js";
import { sha256 } from "../../support/digest.js";

const CONTENT = "\0asm a module";
const DIGEST = sha256(CONTENT);
const lost = refuse("registry-unreachable", "h.test: the connection broke");

let clock: ReturnType<typeof manualClock>;
let log: ReturnType<typeof recordingLogger>;
let metrics: ReturnType<typeof recordingMetrics>;
let store: BlobStore;
let blobs: Blobs;

let discards: number;

const downloads = () =>
  createDownloads(null, createUseLog(clock), clock, metrics);

beforeEach(() => {
  discards = 0;
  clock = manualClock();
  log = recordingLogger();
  metrics = recordingMetrics();
  const options = { cacheDir: tempDir() } as const;
  store = createBlobStore(options, clock, log.logger);
  blobs = createBlobs(store, downloads(), clock, log.logger, metrics);
});

/**
 * One scripted fetch of {@link origin}: it yields `chunks` and then throws `failure`, or rejects
 * immediately if `isRefused`.
 */
interface Attempt {
  readonly chunks?: readonly string[];
  readonly failure?: Error;
  readonly isRefused?: true;
  readonly redirectedTo?: string;
  /** How long the fetch takes. */
  readonly ms?: number;
}

/** An origin with scripted fetches, which records its calls in `seen`. */
function origin(
  attempts: readonly Attempt[],
  overrides: Partial<BlobOrigin> = {},
): BlobOrigin & { readonly seen: string[] } {
  const left = [...attempts];
  const seen: string[] = [];
  return {
    type: "oci",
    key: "anonymous h.test/a/b",
    mustDownload: notNeeded,
    seen,
    fetch(): Promise<Download> {
      seen.push("fetch");
      const next = left.shift();
      if (next === undefined) throw new Error("one fetch too many");
      clock.advance(next.ms ?? 0);
      if (next.isRefused) return Promise.reject(next.failure ?? lost);
      return Promise.resolve({
        chunks: chunksThen(next),
        redirectedTo: next.redirectedTo ?? null,
        verified() {
          seen.push("verified");
          return Promise.resolve();
        },
        discard() {
          discards += 1;
          return Promise.resolve();
        },
      });
    },
    ...overrides,
  };
}

const needed = () => Promise.resolve(true);
const notNeeded = () => Promise.resolve(false);

async function* chunksThen({ chunks = [CONTENT], failure }: Attempt) {
  yield* chunksOf(...chunks);
  if (failure !== undefined) throw failure;
}

async function seedCache(): Promise<void> {
  await store.write(DIGEST, chunksOf(CONTENT));
}

describe("loader/cache/blobs", () => {
  it("returns a cached blob without a fetch, and counts a hit", async () => {
    await seedCache();
    const from = origin([]);

    const { filePath, sizeBytes } = await blobs.obtain(
      DIGEST,
      from,
      openScope(),
    );

    expect(readFileSync(filePath, "utf8")).toBe(CONTENT);
    expect(sizeBytes).toBe(CONTENT.length);
    expect(metrics.counted).toEqual(["blob hit"]);
    expect(from.seen).toEqual([]);
  });

  it.each(["oci", "http"] as const)(
    "downloads an uncached blob from %s, records metrics, and caches it",
    async (type) => {
      const from = origin([{ chunks: ["\0asm a ", "module"], ms: 1_500 }], {
        type,
      });

      const { filePath } = await blobs.obtain(DIGEST, from, openScope());
      await blobs.obtain(DIGEST, from, openScope());

      expect(readFileSync(filePath, "utf8")).toBe(CONTENT);
      expect(metrics.counted).toEqual([
        "blob miss",
        `fetched ${type}`,
        "blob hit",
      ]);
      expect(from.seen).toEqual(["fetch", "verified"]);
      expect(log.lines).toEqual([
        {
          level: "info",
          message: "blob fetched",
          fields: {
            digest: DIGEST,
            sizeBytes: CONTENT.length,
            source: type,
            elapsedMs: 1_500,
          },
        },
      ]);
    },
  );

  it("downloads a blob again if its cached file is corrupt", async () => {
    await seedCache();
    const { filePath } = await blobs.obtain(DIGEST, origin([]), openScope());
    writeFileSync(filePath, "something else");

    await blobs.obtain(DIGEST, origin([{}]), openScope());

    expect(readFileSync(filePath, "utf8")).toBe(CONTENT);
  });

  it("downloads a cached blob if the origin requires it, and counts a miss", async () => {
    await seedCache();
    const from = origin([{}], { mustDownload: needed });

    await blobs.obtain(DIGEST, from, openScope());

    expect(from.seen).toEqual(["fetch", "verified"]);
    expect(metrics.counted).toEqual(["blob miss", "fetched oci"]);
  });

  it("fails if a required download fails, even though the blob is cached", async () => {
    await seedCache();
    const failure = refuse("module-not-found", "h.test: 404");
    const from = origin([{ isRefused: true, failure }], {
      mustDownload: needed,
    });

    await expect(blobs.obtain(DIGEST, from, openScope())).rejects.toBe(failure);
  });

  it("retries once from the start when the connection breaks midway", async () => {
    const from = origin([{ chunks: ["\0asm"], failure: lost }, {}]);

    const { filePath } = await blobs.obtain(DIGEST, from, openScope());

    expect(readFileSync(filePath, "utf8")).toBe(CONTENT);
    expect(from.seen).toEqual(["fetch", "fetch", "verified"]);
    expect(metrics.counted).toEqual(["blob miss", "fetched oci"]);
    expect(log.lines).toContainEqual({
      level: "warn",
      message: "retrying a blob download",
      fields: { digest: DIGEST, reason: "h.test: the connection broke" },
    });
  });

  it("gives up after two failed download attempts", async () => {
    const again = refuse("registry-unreachable", "h.test: it broke again");
    const from = origin([
      { chunks: ["\0asm"], failure: lost },
      { chunks: ["\0asm"], failure: again },
    ]);

    await expect(blobs.obtain(DIGEST, from, openScope())).rejects.toBe(again);

    expect(from.seen).toEqual(["fetch", "fetch"]);
    expect(metrics.counted).toEqual(["blob miss"]);
  });

  it.each([
    {
      name: "a digest mismatch",
      once: { chunks: ["other"] },
      want: {
        code: "digest-mismatch",
        message: `digest mismatch, expected ${DIGEST}`,
        detail: `got ${sha256("other")}`,
      },
    },
    {
      name: "an oversized response",
      once: { failure: refuse("answer-too-large", "h.test: too large") },
      want: { code: "answer-too-large" },
    },
    {
      name: "an authentication failure",
      once: {
        isRefused: true,
        failure: refuse("registry-auth-failed", "h.test: 401"),
      },
      want: { code: "registry-auth-failed" },
    },
    {
      // The HTTP client has already retried this failure.
      name: "a failure to connect",
      once: { isRefused: true, failure: lost },
      want: { code: "registry-unreachable" },
    },
    {
      name: "an unexpected error",
      once: { failure: new TypeError("x is undefined") },
      want: { message: "x is undefined" },
    },
  ] satisfies { name: string; once: Attempt; want: object }[])(
    "does not retry or record a successful access check after $name",
    async ({ once, want }) => {
      const from = origin([once, {}]);

      const obtained = blobs.obtain(DIGEST, from, openScope());

      await expect(obtained).rejects.toMatchObject(want);
      expect(from.seen).toEqual(["fetch"]);
      expect(await store.find(DIGEST, null)).toBeNull();
    },
  );

  it("does not retry after the 10-minute timeout", async () => {
    const from = origin([{ chunks: ["\0asm"], failure: lost, ms: 600_000 }]);

    await expect(blobs.obtain(DIGEST, from, openScope())).rejects.toBe(lost);

    expect(from.seen).toEqual(["fetch"]);
  });

  it("shares one download between concurrent callers, and caches its failure for 5 s", async () => {
    const failure = refuse("module-not-found", "h.test: 404");
    const from = origin([{ isRefused: true, failure }, {}]);
    const obtain = () => blobs.obtain(DIGEST, from, openScope());

    const outcomes = await Promise.allSettled([obtain(), obtain()]);
    clock.advance(4_999);
    await expect(obtain()).rejects.toBe(failure);
    expect(from.seen).toEqual(["fetch"]);
    clock.advance(1);
    await obtain();

    expect(outcomes.map(({ status }) => status)).toEqual([
      "rejected",
      "rejected",
    ]);
    expect(from.seen).toEqual(["fetch", "fetch", "verified"]);
  });

  it("discards the response when the store rejects the write", async () => {
    const full = refuse("cache-unwritable", "the disk is full");
    const failing: BlobStore = { ...store, write: () => Promise.reject(full) };
    const from = origin([{}, {}]);

    await expect(
      createBlobs(failing, downloads(), clock, log.logger, metrics).obtain(
        DIGEST,
        from,
        openScope(),
      ),
    ).rejects.toBe(full);
    expect(discards).toBe(2);
    expect(from.seen).toEqual(["fetch", "fetch"]);
  });

  it("does not reveal the digest of content at a redirect target", async () => {
    const from = origin([
      { chunks: ["crown of hunter2"], redirectedTo: "inside.test" },
    ]);

    await expect(blobs.obtain(DIGEST, from, openScope())).rejects.toMatchObject(
      {
        code: "digest-mismatch",
        message:
          "the registry redirected to another server, whose content does not match the digest",
        detail: "redirected to inside.test",
      },
    );
  });

  it("continues a download for other callers when one caller cancels", async () => {
    let deliver = (): void => undefined;
    const slow = new Promise<void>((resolve) => (deliver = resolve));
    const from = origin([], {
      async fetch() {
        await slow;
        return {
          chunks: chunksOf(CONTENT),
          redirectedTo: null,
          verified: () => Promise.resolve(),
          discard: () => Promise.resolve(),
        };
      },
    });
    const caller = createRequestScope({ deadlineAtMs: Infinity });

    const going = blobs.obtain(DIGEST, from, caller);
    const staying = blobs.obtain(DIGEST, from, openScope());
    caller.cancel();

    await expect(going).rejects.toMatchObject({ code: "resolve-cancelled" });
    deliver();
    expect((await staying).digest).toBe(DIGEST);
  });

  it("downloads only once when the origin requires a download", async () => {
    await seedCache();
    let isProved = false;
    const from = origin([{}], {
      mustDownload: () => Promise.resolve(!isProved),
    });
    const fetch = from.fetch.bind(from);
    const proving: BlobOrigin = {
      ...from,
      async fetch(scope) {
        return {
          ...(await fetch(scope)),
          verified() {
            isProved = true;
            return Promise.resolve();
          },
        };
      },
    };
    const obtain = () => blobs.obtain(DIGEST, proving, openScope());

    await Promise.all([obtain(), obtain()]);
    await obtain();

    expect(from.seen).toEqual(["fetch"]);
    expect(metrics.counted).toEqual(["blob miss", "fetched oci", "blob hit"]);
  });

  it("does not share a download between origins with different keys", async () => {
    const failure = refuse("registry-auth-failed", "h.test: 401");
    const mine = origin([{ isRefused: true, failure }]);
    const other = origin([{}], { key: "me h.test/a/b" });

    const outcomes = await Promise.allSettled([
      blobs.obtain(DIGEST, mine, openScope()),
      blobs.obtain(DIGEST, other, openScope()),
    ]);

    expect(outcomes.map(({ status }) => status)).toEqual([
      "rejected",
      "fulfilled",
    ]);
  });
});
