import { randomBytes } from "node:crypto";
import { lutimes, rm } from "node:fs/promises";
import path from "node:path";
import { LRUCache } from "lru-cache";
import { errnoOf, errorText } from "../../common/errors.js";
import type { Clock, Logger } from "../../common/ports.js";
import { writeFileAtomic } from "../../util/atomic-file.js";
import { createLogOnce } from "../../util/log-once.js";
import { entryLimit } from "../../util/lru.js";
import { type AccessKey, createAccessName } from "./access-name.js";
import { openSalt } from "./access-salt.js";
import { openCacheDir } from "./cache-dir.js";
import { createKeyedQueue } from "./keyed-queue.js";
import { readRecord, readTime, timeText } from "./record-file.js";
import { tidyStore } from "./tidy-store.js";

/** Persists when a location last served a digest to an identity. */
export interface AccessStore {
  /** When access was last verified, as Unix time in ms, or null if there is no valid record. */
  provedAt(key: AccessKey): Promise<number | null>;
  /**
   * Records a successful access. Ignores a time earlier than the one already cached in this
   * process. If the write fails, the record is kept only in memory.
   */
  record(key: AccessKey, atMs: number): Promise<void>;
  /** Deletes the record. */
  forget(key: AccessKey): Promise<void>;
}

const DAY_MS = 86_400_000;
const MAX_IN_MEMORY = 10_000;

interface CachedRecord {
  readonly provedAtMs: number | null;
  /** When the record's file was last written, read or touched. */
  touchedAtMs: number;
}

const RECORD_NAME = /^[0-9a-f]{64}$/u;

/**
 * Opens `<cacheDir>/access`, and removes leftover temporary files and records unused for 90 days.
 * The last 10,000 records are also cached in memory.
 * @param saltKey see `openSalt`
 * @throws LoaderError cache-unwritable if the directory cannot be opened
 */
export function createAccessStore(
  cacheDir: string,
  clock: Clock,
  logger: Logger,
  saltKey?: Uint8Array | null,
): AccessStore {
  const directory = openCacheDir(cacheDir, "access");
  tidyStore(directory, RECORD_NAME, clock.nowMs(), logger);
  const serialize = createKeyedQueue();
  /** A null `provedAtMs` marks a deleted record whose file could not be removed. */
  const known = new LRUCache<string, CachedRecord>(entryLimit(MAX_IN_MEMORY));
  const logOnce = createLogOnce();
  const salt = attemptSalt();
  const nameOf = createAccessName(salt ?? randomBytes(32));

  function cacheRecord(name: string, provedAtMs: number | null): void {
    known.set(name, { provedAtMs, touchedAtMs: clock.nowMs() });
  }

  /**
   * Opens the salt, or returns null on failure. The store then works only in memory, because no
   * other process could derive the file names.
   */
  function attemptSalt(): Buffer | null {
    try {
      return openSalt(directory, saltKey);
    } catch (error) {
      warnOnce(error);
      return null;
    }
  }

  function warnOnce(error: unknown): void {
    if (!logOnce.shouldLog()) return;
    logger.warn(
      { directory, reason: errnoOf(error) },
      "cannot write access records; a restart will lose them",
    );
  }

  /** Updates the modification time, because sweeps keep recently used records. */
  async function touch(name: string): Promise<void> {
    const nowS = clock.nowMs() / 1000;
    await lutimes(path.join(directory, name), nowS, nowS).catch(() => null);
  }

  async function readProof(name: string): Promise<number | null> {
    const filePath = path.join(directory, name);
    try {
      const { fields, mtimeMs } = await readRecord(filePath);
      const nowMs = clock.nowMs();
      const provedAtMs = readTime(fields.get("provedAt"), nowMs);
      if (nowMs - mtimeMs > DAY_MS) await touch(name);
      return provedAtMs;
    } catch (error) {
      if (errnoOf(error) !== "ENOENT")
        logger.debug(
          { path: filePath, reason: errorText(error) },
          "ignoring an unreadable access record",
        );
      return null;
    }
  }

  return {
    async provedAt(key) {
      const name = await nameOf(key);
      const cached = known.get(name);
      if (cached !== undefined) {
        const { provedAtMs, touchedAtMs } = cached;
        const nowMs = clock.nowMs();
        if (provedAtMs !== null && nowMs - touchedAtMs > DAY_MS) {
          cached.touchedAtMs = nowMs;
          await serialize(name, () => touch(name));
        }
        return provedAtMs;
      }
      if (salt === null) return null;
      return serialize(name, async () => {
        const provedAtMs = await readProof(name);
        if (provedAtMs !== null) cacheRecord(name, provedAtMs);
        return provedAtMs;
      });
    },
    async record(key, atMs) {
      const name = await nameOf(key);
      await serialize(name, async () => {
        if ((known.get(name)?.provedAtMs ?? -Infinity) >= atMs) return;
        cacheRecord(name, atMs);
        if (salt === null) return;
        const content = JSON.stringify({ provedAt: timeText(atMs) });
        await writeFileAtomic(path.join(directory, name), content).catch(
          warnOnce,
        );
      });
    },
    async forget(key) {
      const name = await nameOf(key);
      await serialize(name, async () => {
        known.delete(name);
        if (salt === null) return;
        try {
          await rm(path.join(directory, name), { force: true });
        } catch (error) {
          cacheRecord(name, null);
          warnOnce(error);
        }
      });
    },
  };
}
