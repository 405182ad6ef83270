import type { BigIntStats } from "node:fs";
import { LRUCache } from "lru-cache";
import type { Clock, Digest, RequestScope } from "../../../common/ports.js";
import { awaitInScope } from "../../../common/request-scope.js";
import {
  CANCELLED,
  fileStateKey,
  hashFile,
  type HashResult,
} from "../../store/hash-file.js";
import type { FileDigests } from "../../store/file-digests.js";

/** Caches the digests of files that have not changed since they were hashed. */
export interface DigestCache {
  /**
   * Returns the digest of the regular file at `filePath`, whose `lstat` result is `stats`.
   * Concurrent callers share one hash operation, which stops when all of them have cancelled. It
   * continues after a caller's deadline, because that caller will retry.
   */
  digestOf(
    filePath: string,
    stats: BigIntStats,
    scope: RequestScope,
  ): Promise<HashResult>;
  /** Whether a digest is cached for a file with this `lstat` result. */
  has(stats: BigIntStats): boolean;
}

const MAX_ENTRIES = 1024;
/**
 * A file system can give two writes in one clock tick the same timestamp, so the digest of a file
 * modified this recently is not cached. The coarsest tick in use is one second.
 */
const SETTLED_AFTER_MS = 1_000;

interface SharedHash {
  readonly result: Promise<HashResult>;
  readonly abort: AbortController;
  waiters: number;
}

/**
 * Creates a cache of up to 1024 digests.
 * @param clock compared with the files' change times
 * @param onHashed called for each file that was hashed, not for cache hits
 * @param digestStore digests persisted across restarts; none by default
 */
export function createDigestCache(
  clock: Clock,
  onHashed: (seconds: number) => void,
  digestStore?: FileDigests,
): DigestCache {
  const known = new LRUCache<string, Digest>({ max: MAX_ENTRIES });
  const running = new Map<string, SharedHash>();

  function start(
    filePath: string,
    stats: BigIntStats,
    key: string,
  ): SharedHash {
    const abort = new AbortController();
    const result = find(filePath, stats, key, abort.signal);
    return { result, abort, waiters: 0 };
  }

  async function find(
    filePath: string,
    stats: BigIntStats,
    key: string,
    signal: AbortSignal,
  ): Promise<HashResult> {
    const startedAtMs = clock.monotonicMs();
    const ageMs = clock.nowMs() - Number(stats.ctimeMs);
    // The clock may be changed between restarts, so never persist a digest for a future change
    // time.
    const store = ageMs > SETTLED_AFTER_MS ? digestStore : undefined;
    const digest = await store?.read(stats);
    if (digest) {
      known.set(key, digest);
      return { kind: "ok", digest };
    }
    const hashed = await hashFile(filePath, stats, signal);
    if (hashed.kind === "refused") return hashed;
    onHashed((clock.monotonicMs() - startedAtMs) / 1000);
    if (Math.abs(ageMs) > SETTLED_AFTER_MS) known.set(key, hashed.digest);
    await store?.write(stats, hashed.digest);
    return hashed;
  }

  async function share(
    key: string,
    hash: SharedHash,
    scope: RequestScope,
  ): Promise<HashResult> {
    hash.waiters += 1;
    const leave = (): void => {
      hash.waiters -= 1;
      // The hash has finished, or its last caller has cancelled.
      if (hash.waiters === 0) {
        hash.abort.abort();
        if (running.get(key) === hash) running.delete(key);
      }
    };
    let hashed: HashResult | undefined;
    try {
      hashed = scope.cancelled
        ? CANCELLED
        : await awaitInScope(hash.result, scope, clock, (why) =>
            why === "cancelled" ? CANCELLED : DEADLINE_EXCEEDED,
          );
      return hashed;
    } finally {
      if (hashed === DEADLINE_EXCEEDED) void hash.result.then(leave, leave);
      else leave();
    }
  }

  return {
    async digestOf(filePath, stats, scope) {
      const key = fileStateKey(stats);
      const digest = known.get(key);
      if (digest !== undefined) return { kind: "ok", digest };
      const hash = running.get(key) ?? start(filePath, stats, key);
      running.set(key, hash);
      return await share(key, hash, scope);
    },
    has: (stats) => known.has(fileStateKey(stats)),
  };
}

/** The result for a caller whose deadline passed before hashing finished. */
const DEADLINE_EXCEEDED = {
  kind: "refused",
  code: "still-resolving",
  reason:
    "the file is still being read: the request's deadline passed, reading continues in the background",
} as const satisfies HashResult;
