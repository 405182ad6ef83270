import { existsSync } from "node:fs";
import type {
  Clock,
  Digest,
  Logger,
  Metrics,
  RemoteSource,
  RequestScope,
} from "../../common/ports.js";
import {
  isUnreachable,
  isUnwritable,
  LoaderError,
  refuse,
  withErrorPrefix,
  textWithDetail,
  withDetail,
  withRedirect,
} from "../error.js";
import { createSingleFlight, FAILURE_TTL_MS } from "../single-flight.js";
import type { BlobStore, StoredBlob } from "../store/blob-store.js";
import type { Downloads, WithinQuota } from "./downloads.js";
import type { Received } from "../transport/content-sniffing.js";

/** The source from which an uncached blob can be downloaded. */
export interface BlobOrigin {
  readonly type: Lowercase<RemoteSource["type"]>;
  /**
   * Identifies the location and the requesting identity. Only downloads with the same key are
   * shared.
   */
  readonly key: string;
  /** The blob's size; absent if the source does not report it. */
  readonly sizeBytes?: number;
  /**
   * Whether the blob must be downloaded even if it is cached, because the requester's access to
   * this origin has not been verified yet. Checked again inside the shared download.
   */
  mustDownload(): Promise<boolean>;
  /**
   * Starts the download. Throws LoaderError without a module prefix, or any error from a redirect
   * policy.
   */
  fetch(scope: RequestScope): Promise<Download>;
}

/** A download in progress. */
export interface Download {
  /** The content from its first byte. Iteration throws LoaderError without a module prefix. */
  readonly chunks: AsyncIterable<Uint8Array>;
  /** The escaped host that the request was redirected to, or null. */
  readonly redirectedTo: string | null;
  /** Describes the received content, for use in digest mismatch errors. */
  readonly describe?: () => Received;
  /** Call this after the content has been verified against the digest. */
  verified(): Promise<void>;
  /** Discards any unread content. Never rejects. */
  discard(): Promise<void>;
}

/** The local cache of large blobs, keyed by digest. */
export interface Blobs {
  /**
   * Returns a blob's file. A cached file is verified and used unless the origin requires a
   * download. Concurrent callers share one download, which times out after 10 minutes.
   * @throws LoaderError without a module prefix
   */
  obtain(
    digest: Digest,
    origin: BlobOrigin,
    scope: RequestScope,
  ): Promise<StoredBlob>;
}

const FETCH_BUDGET_MS = 600_000;

export function createBlobs(
  store: BlobStore,
  downloads: Downloads,
  clock: Clock,
  logger: Logger,
  metrics: Metrics,
): Blobs {
  const flights = createSingleFlight<StoredBlob>(
    { budgetMs: FETCH_BUDGET_MS, failureTtlMs: FAILURE_TTL_MS },
    clock,
  );

  async function findOrFetch(
    digest: Digest,
    origin: BlobOrigin,
    scope: RequestScope,
  ): Promise<StoredBlob> {
    // If the origin requires a download, treat the blob as a cache miss.
    const found = (await origin.mustDownload())
      ? null
      : await store.find(digest, scope.signal);
    metrics.blobLookedUp(found === null ? "miss" : "hit");
    if (found !== null) return found;
    return await downloads.run(
      digest,
      origin.sizeBytes ?? 0,
      scope,
      (withinQuota) => download(digest, origin, scope, withinQuota),
    );
  }

  async function download(
    digest: Digest,
    origin: BlobOrigin,
    scope: RequestScope,
    withinQuota: WithinQuota,
  ): Promise<StoredBlob> {
    const startedAtMs = clock.monotonicMs();
    const blob = await fetchWithRetry(digest, origin, scope, withinQuota);
    const elapsedMs = clock.monotonicMs() - startedAtMs;
    metrics.moduleFetched(origin.type, elapsedMs / 1000);
    logger.info(
      {
        ...scope.logFields,
        digest,
        sizeBytes: blob.sizeBytes,
        source: origin.type,
        elapsedMs: Math.round(elapsedMs),
      },
      "blob fetched",
    );
    return blob;
  }

  /** Retries once if the connection or the disk fails midway. Other failures are not retried. */
  async function fetchWithRetry(
    digest: Digest,
    origin: BlobOrigin,
    scope: RequestScope,
    withinQuota: WithinQuota,
  ): Promise<StoredBlob> {
    const first = await origin.fetch(scope);
    try {
      return await storeDownload(digest, first, withinQuota);
    } catch (thrown) {
      if (!isUnreachable(thrown) && !isUnwritable(thrown)) throw thrown;
      if (scope.deadlineAtMs <= clock.monotonicMs()) throw thrown;
      logger.warn(
        { ...scope.logFields, digest, reason: textWithDetail(thrown) },
        "retrying a blob download",
      );
      return await storeDownload(
        digest,
        await origin.fetch(scope),
        withinQuota,
      );
    }
  }

  async function storeDownload(
    digest: Digest,
    response: Download,
    withinQuota: WithinQuota,
  ): Promise<StoredBlob> {
    let blob: StoredBlob;
    try {
      blob = await store.write(digest, withinQuota(response.chunks));
    } catch (thrown) {
      throw toDownloadError(thrown, response);
    } finally {
      await response.discard();
    }
    await response.verified();
    return blob;
  }

  return {
    async obtain(digest, origin, scope) {
      return await flights.share(
        `${digest} ${origin.key}`,
        (workScope) => findOrFetch(digest, origin, workScope),
        scope,
      );
    },
  };
}

/** Returns a downloaded blob, unless its file has been evicted or moved since. */
export function ifStillStored(blob: StoredBlob | null): StoredBlob | null {
  return blob !== null && existsSync(blob.filePath) ? blob : null;
}

/**
 * Prefixes an origin's errors with the module manifest's location, so that they are not mistaken
 * for errors about the module itself.
 * @param location the module manifest's location, safe to show in messages
 */
export function manifestOrigin(
  origin: BlobOrigin,
  location: string,
): BlobOrigin {
  return {
    ...origin,
    fetch: (scope) =>
      withErrorPrefix(`its manifest ${location}`, () => origin.fetch(scope)),
  };
}

/**
 * Converts a download error into one that is safe to show to the requester, adding a hint about the
 * received content if one is available.
 */
export function toDownloadError(thrown: unknown, response: Download): unknown {
  if (
    response.describe === undefined ||
    !(thrown instanceof LoaderError) ||
    thrown.code !== "digest-mismatch"
  )
    return hideRedirectedContent(thrown, response);
  const { kind, size } = response.describe();
  const hint = kind === null ? "" : `: received ${kind}`;
  return withDetail(refuse(thrown.code, thrown.message + hint, thrown), size);
}

/**
 * Removes the digest and size of a redirect target's content from an error, so that a registry
 * cannot use redirects to probe other servers.
 */
export function hideRedirectedContent(
  thrown: unknown,
  { redirectedTo }: Pick<Download, "redirectedTo">,
): unknown {
  if (redirectedTo === null || !(thrown instanceof LoaderError)) return thrown;
  if (thrown.code !== "digest-mismatch" && thrown.code !== "answer-too-large")
    return thrown;
  return withRedirect(
    refuse(
      thrown.code,
      "the registry redirected to another server, whose content does not match the digest",
    ),
    redirectedTo,
  );
}
