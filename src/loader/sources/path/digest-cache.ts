import type { BigIntStats } from "node:fs";
import { LRUCache } from "lru-cache";
import type { Clock, Digest, RequestScope } from "../../../common/ports.js";
import { untilOver } from "../../../common/request-scope.js";
import {
  CANCELLED,
  fileStateKey,
  hashFile,
  type HashResult,
} from "../../store/hash-file.js";
import type { FileDigests } from "../../store/file-digests.js";

/** Remembers the digests of files that have not changed since they were hashed. */
export interface DigestCache {
  /**
   * The digest of the regular file at `filePath`, whose `lstat` gave `stats`. Callers that ask for
   * the same file at once share one hash, which stops when all of them have gone. It goes on for one
   * whose deadline came first: he asks again.
   */
  digestOf(
    filePath: string,
    stats: BigIntStats,
    scope: RequestScope,
  ): Promise<HashResult>;
  /** Whether the digest of a file in this state is known, and need not be asked for again. */
  remembers(stats: BigIntStats): boolean;
}

const MAX_ENTRIES = 1024;
/**
 * A file system may stamp two writes within one tick of its clock alike, so what a file written this
 * recently holds is not remembered. The coarsest ticks in use are a second.
 */
const SETTLED_AFTER_MS = 1_000;

interface SharedHash {
  readonly result: Promise<HashResult>;
  readonly abort: AbortController;
  waiters: number;
}

/**
 * An empty cache of 1024 entries.
 * @param clock what the files' change times are compared with
 * @param onHashed called for each file that was read and hashed, not for those that are remembered
 * @param written what earlier processes wrote down; nothing by default
 */
export function createDigestCache(
  clock: Clock,
  onHashed: (seconds: number) => void,
  written?: FileDigests,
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
    // The clock may be set between two processes, so a time to come proves nothing to the next one.
    const lasting = ageMs > SETTLED_AFTER_MS ? written : undefined;
    const digest = await lasting?.read(stats);
    if (digest) {
      known.set(key, digest);
      return { kind: "ok", digest };
    }
    const hashed = await hashFile(filePath, stats, signal);
    if (hashed.kind === "refused") return hashed;
    onHashed((clock.monotonicMs() - startedAtMs) / 1000);
    if (Math.abs(ageMs) > SETTLED_AFTER_MS) known.set(key, hashed.digest);
    await lasting?.write(stats, hashed.digest);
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
      // Either it is done, or the last one who waited for it has gone.
      if (hash.waiters === 0) {
        hash.abort.abort();
        if (running.get(key) === hash) running.delete(key);
      }
    };
    let hashed: HashResult | undefined;
    try {
      hashed = scope.cancelled
        ? CANCELLED
        : await untilOver(hash.result, scope, clock, (why) =>
            why === "cancelled" ? CANCELLED : LATE,
          );
      return hashed;
    } finally {
      if (hashed === LATE) void hash.result.then(leave, leave);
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
    remembers: (stats) => known.has(fileStateKey(stats)),
  };
}

/** For a caller whose deadline came before the digest was known. */
const LATE = {
  kind: "refused",
  code: "still-resolving",
  reason:
    "the file is still being read: the request's deadline passed, reading continues in the background",
} as const satisfies HashResult;
