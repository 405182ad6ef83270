import path from "node:path";
import { createHash } from "node:crypto";
import type { Clock, Digest, Logger } from "../../common/ports.js";
import { errnoOf, isOutOfFileDescriptors } from "../../common/errors.js";
import { type LoaderError, refuse, withDetail } from "../error.js";
import {
  createTemporaryFile,
  type OnStep,
  removeLeftovers,
  type TemporaryFile,
} from "../../util/atomic-file.js";
import { fileNameOf } from "../../util/cache-names.js";
import { createFallbackDirectory } from "../../util/fallback-directory.js";
import { openCacheDir } from "./cache-dir.js";
import { verifyFile } from "./verified-file.js";

/** A file on disk that has just been verified against its digest. */
export interface StoredBlob {
  readonly digest: Digest;
  /** An absolute path. */
  readonly filePath: string;
  readonly sizeBytes: number;
}

/** A content-addressed store. Files are named by their SHA-256 and verified on every read. */
export interface BlobStore {
  readonly directory: string;
  /**
   * Stores a stream atomically. The caller must limit its size, and errors from the stream
   * propagate.
   * @param wanted the expected digest; if null, the content is stored under its actual digest
   * @throws LoaderError digest-mismatch; module-empty; cache-unwritable. If no file
   * could be created, `chunks` is not consumed. If the disk failed midway, a retry with a new
   * stream uses the fallback directory.
   */
  write(
    wanted: Digest | null,
    chunks: AsyncIterable<Uint8Array>,
  ): Promise<StoredBlob>;
  /**
   * Returns the file after verifying its digest, or null if it is missing. Concurrent callers share
   * one read. A file that fails verification is removed.
   * @throws LoaderError resolve-cancelled if `signal` is aborted first
   */
  find(digest: Digest, signal: AbortSignal | null): Promise<StoredBlob | null>;
  /** The directory, followed by its fallback if that exists. */
  directories(): readonly string[];
  /** Moves this process's fallback files to the cache if possible, and otherwise removes them. */
  close(): Promise<void>;
}

export interface BlobStoreOptions {
  readonly cacheDir: string;
  /** Called when a file fails digest verification. */
  readonly onStale?: () => void;
  /** Awaited after each step of a write; tests pause there. */
  readonly onStep?: OnStep;
}

/**
 * Holds several large modules while they wait for their compile. The chart's `/tmp` of 512Mi must
 * also hold the fallback for compiled code, and a running compile's output.
 */
const MAX_FALLBACK_BYTES = 192 * 1024 * 1024;

/**
 * Opens `<cacheDir>/blobs` and removes leftover temporary files.
 *
 * After a failed write, files go to a fallback directory until the cache is writable again.
 * @throws LoaderError cache-unwritable if the directory cannot be opened
 */
export function createBlobStore(
  { cacheDir, onStale, onStep }: BlobStoreOptions,
  clock: Clock,
  logger: Logger,
): BlobStore {
  const directory = openCacheDir(cacheDir, "blobs");
  const fallback = createFallbackDirectory(
    {
      directory,
      kind: "blobs",
      maxBytes: MAX_FALLBACK_BYTES,
      onFirstUse: (created, reason) =>
        logger.warn(
          { directory, fallback: created, reason },
          "cannot write to the cache directory; storing downloads in a temporary directory",
        ),
    },
    clock,
  );
  const running = new Map<Digest, Promise<StoredBlob | null>>();
  removeLeftovers(directory, clock.nowMs(), logger);

  async function createFile(): Promise<OpenFile> {
    let reason = fallback.failure();
    if (reason === null) {
      try {
        return {
          directory,
          file: await createTemporaryFile(directory, { onStep }),
        };
      } catch (cause) {
        reason = errnoOf(cause);
        if (isOutOfFileDescriptors(cause)) throw unwritable(reason, cause);
        fallback.recordFailure(reason);
      }
    }
    return createInFallback(reason);
  }

  async function createInFallback(reason: string): Promise<OpenFile> {
    try {
      const where = fallback.open();
      const file = await createTemporaryFile(where, { onStep });
      return { directory: where, file };
    } catch (cause) {
      const also = `${reason}; in the temporary directory ${errnoOf(cause)}`;
      throw unwritable(also, cause);
    }
  }

  /** Awaits a write to `where`, and records a failure of the cache directory. */
  async function awaitWrite<T>(where: string, writing: Promise<T>): Promise<T> {
    try {
      return await writing;
    } catch (cause) {
      const errno = errnoOf(cause);
      if (where === directory) fallback.recordFailure(errno);
      throw unwritable(errno, cause);
    }
  }

  async function findVerified(digest: Digest): Promise<StoredBlob | null> {
    for (const where of fallback.directories()) {
      const filePath = path.join(where, fileNameOf(digest));
      const result = await verifyFile(filePath, digest);
      switch (result.kind) {
        case "ok":
          await fallback.used(filePath);
          return { digest, filePath, sizeBytes: result.sizeBytes };
        case "absent":
          break;
        case "unreadable":
          logger.debug(
            { path: filePath, reason: result.reason },
            "cannot read a file in the cache",
          );
          break;
        case "mismatch":
          onStale?.();
          logger.warn(
            { path: filePath, expected: digest, got: result.got },
            "removed a cached file that does not match its digest",
          );
          break;
      }
    }
    return null;
  }

  return {
    directory,
    async write(wanted, chunks) {
      const { directory: where, file } = await createFile();
      try {
        const hash = createHash("sha256");
        let sizeBytes = 0;
        for await (const chunk of chunks) {
          hash.update(chunk);
          sizeBytes += chunk.length;
          await awaitWrite(where, file.append(chunk));
        }
        const digest: Digest = `sha256:${hash.digest("hex")}`;
        if (wanted !== null && digest !== wanted)
          throw withDetail(
            refuse("digest-mismatch", `digest mismatch, expected ${wanted}`),
            `got ${digest}`,
          );
        if (sizeBytes === 0)
          throw refuse("module-empty", "the module has no bytes");
        const filePath = path.join(where, fileNameOf(digest));
        await awaitWrite(where, file.publish(filePath));
        await fallback.added(filePath);
        return { digest, filePath, sizeBytes };
      } finally {
        await file.discard();
      }
    },
    async find(digest, signal) {
      let shared = running.get(digest);
      if (shared === undefined) {
        shared = findVerified(digest).finally(() => running.delete(digest));
        running.set(digest, shared);
      }
      return signal === null ? shared : unlessAborted(shared, signal);
    },
    directories: () => fallback.directories(),
    close: () => fallback.close(),
  };
}

interface OpenFile {
  readonly directory: string;
  readonly file: TemporaryFile;
}

function unwritable(reason: string, cause: unknown): LoaderError {
  return withDetail(
    refuse(
      "cache-unwritable",
      "the download cannot be stored on this machine",
      cause,
    ),
    reason,
  );
}

/**
 * Waits for `work`. Aborting stops only the wait, because the work is short and other callers may
 * share it.
 */
function unlessAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const onAbort = (): void => {
      const reason = "the request ended while the cache was being read";
      reject(refuse("resolve-cancelled", reason));
    };
    if (signal.aborted) onAbort();
    signal.addEventListener("abort", onAbort, { once: true });
    void work
      .then(resolve, reject)
      .finally(() => signal.removeEventListener("abort", onAbort));
  });
}
