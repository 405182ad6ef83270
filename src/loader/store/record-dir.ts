import { lutimes, rm, writeFile } from "node:fs/promises";
import path from "node:path";

import { LRUCache } from "lru-cache";

import { errnoOf, errorText } from "../../common/errors.js";
import type { Clock, Logger } from "../../common/ports.js";
import {
  removeLeftovers,
  type WriteOptions,
  writeFileAtomic,
} from "../../util/atomic-file.js";
import { createLogReminder } from "../../util/log-once.js";
import { entryLimit } from "../../util/lru.js";
import { openCacheDir } from "./cache-dir.js";
import { createKeyedQueue } from "./keyed-queue.js";
import { readSmallFile } from "./record-file.js";
import {
  KEEP_MS,
  listRecords,
  MAX_RECORDS,
  RECORD_KINDS,
  type RecordKind,
  type StoredRecord,
} from "./retention.js";

/**
 * A directory of small files that a release needs in order to run without its registry. It keeps
 * memory and disk consistent, so that a restart or a replacement serves what this process serves:
 * a file's modification time follows its use, and a failed write is retried.
 */
export interface RecordDir {
  readonly directory: string;
  /**
   * Marks a record as used. Call it on every hit of an in-memory cache.
   * @returns false if the file may have been evicted, so that the caller must `read` it again
   */
  use(name: string): boolean;
  /** Reads a record and marks it as used. Returns null if it is missing, or if `parse` throws. */
  read<T>(name: string, parse: (content: Buffer) => T): Promise<T | null>;
  /** Reads a record for a peer, which is not a use. Throws if it is missing. */
  peek(name: string): Promise<Buffer>;
  /**
   * Never rejects. After a failure, the change is kept in memory until a retry succeeds.
   * @param content null removes the record
   */
  write(
    name: string,
    content: Buffer | null,
    options?: WriteOptions,
  ): Promise<WriteResult>;
  /**
   * Leaves an empty file until a failed write is retried, so that a restart does not find the old
   * content. A full volume allows that. Never rejects.
   */
  truncate(name: string): Promise<void>;
  /** Stores a peer's record, unless this cache has its own or has removed it. Throws system errors. */
  add(name: string, content: Buffer, usedAtMs: number): Promise<boolean>;
  /**
   * Lists the records, until `signal` is aborted.
   * @param only avoids a scan: lists these records, and those that this process has used recently
   */
  list(
    only?: { readonly names: readonly string[]; readonly sinceMs: number },
    signal?: AbortSignal,
  ): Promise<StoredRecord[]>;
  /** Retries failed writes now. Never rejects. */
  flush(): Promise<void>;
}

/** `kept` = `shouldPublish` cancelled the write. */
export type WriteResult = "written" | "kept" | "failed";

interface Change {
  readonly content: Buffer | null;
  readonly exclusive: boolean;
}

const TOUCH_INTERVAL_MS = 600_000;
const RETRY_INTERVAL_MS = 60_000;
const MAX_UNWRITTEN_BYTES = 8 * 1024 * 1024;

/**
 * Opens `<cacheDir>/<kind>` and removes leftover temporary files.
 * @param writeWarning the log message for a failed write
 * @throws LoaderError cache-unwritable if the directory cannot be opened
 */
export function openRecordDir(
  cacheDir: string,
  kind: RecordKind,
  clock: Clock,
  logger: Logger,
  writeWarning: string,
): RecordDir {
  const directory = openCacheDir(cacheDir, kind);
  removeLeftovers(directory, clock.nowMs(), logger);
  const serialize = createKeyedQueue();
  /** The monotonic time of each record's last write or touch. -Infinity means that it was removed. */
  const touchedAtMs = new LRUCache<string, number>(entryLimit(MAX_RECORDS));
  const unwritten = new LRUCache<string, Change>({
    maxSize: MAX_UNWRITTEN_BYTES,
    sizeCalculation: ({ content }, name) =>
      name.length + (content?.length ?? 0),
  });
  const logOnce = createLogReminder(clock);
  let retryAtMs = 0;

  function ageOf(name: string): number {
    return clock.monotonicMs() - (touchedAtMs.get(name) ?? -Infinity);
  }

  async function setTime(name: string, timeMs: number): Promise<void> {
    await lutimes(path.join(directory, name), timeMs / 1000, timeMs / 1000);
  }

  async function touch(name: string): Promise<void> {
    touchedAtMs.set(name, clock.monotonicMs());
    await setTime(name, clock.nowMs()).catch((error: unknown) => {
      if (errnoOf(error) === "ENOENT" && unwritten.get(name) === undefined)
        touchedAtMs.delete(name);
    });
  }

  async function store(
    name: string,
    content: Buffer | null,
    options?: WriteOptions,
  ): Promise<WriteResult> {
    const filePath = path.join(directory, name);
    try {
      if (content === null) await rm(filePath, { force: true });
      else if (!(await writeFileAtomic(filePath, content, options)))
        return "kept";
      unwritten.delete(name);
      return "written";
    } catch (error) {
      const reason = errnoOf(error);
      // An exclusive write that has lost a race cannot succeed later.
      if (reason === "EEXIST") unwritten.delete(name);
      else unwritten.set(name, { content, exclusive: !!options?.exclusive });
      retryAtMs = clock.monotonicMs() + RETRY_INTERVAL_MS;
      if (logOnce.shouldLog(reason))
        logger.warn({ directory, reason }, writeWarning);
      return "failed";
    }
  }

  async function flush(): Promise<void> {
    retryAtMs = clock.monotonicMs() + RETRY_INTERVAL_MS;
    for (const name of [...unwritten.rkeys()]) {
      const result = await serialize(name, async () => {
        const change = unwritten.peek(name);
        return change && (await store(name, change.content, change));
      });
      // The failed record moves to the end, so it cannot block the others permanently.
      if (result === "failed") return;
    }
  }

  function retryIfDue(): void {
    if (unwritten.size > 0 && clock.monotonicMs() >= retryAtMs) void flush();
  }

  async function peek(name: string): Promise<Buffer> {
    const content = unwritten.peek(name)?.content;
    if (content === null)
      throw Object.assign(new Error("it was removed"), { code: "ENOENT" });
    const { maxFileBytes } = RECORD_KINDS[kind];
    return (
      content ?? (await readSmallFile(path.join(directory, name), maxFileBytes))
    );
  }

  return {
    directory,
    peek,
    flush,

    use(name) {
      retryIfDue();
      const ageMs = ageOf(name);
      if (ageMs >= KEEP_MS) return false;
      if (ageMs >= TOUCH_INTERVAL_MS) void touch(name);
      return true;
    },

    async read(name, parse) {
      retryIfDue();
      try {
        const record = parse(await peek(name));
        if (ageOf(name) >= TOUCH_INTERVAL_MS) await touch(name);
        return record;
      } catch (error) {
        if (errnoOf(error) !== "ENOENT")
          logger.debug(
            { path: path.join(directory, name), reason: errorText(error) },
            "ignoring an unreadable cache record",
          );
        return null;
      }
    },

    write(name, content, options) {
      touchedAtMs.set(name, content === null ? -Infinity : clock.monotonicMs());
      return serialize(name, () => store(name, content, options));
    },

    truncate: (name) =>
      serialize(name, async () => {
        if (!unwritten.has(name)) return;
        const filePath = path.join(directory, name);
        await rm(filePath, { force: true })
          .then(() => writeFile(filePath, "", { flag: "wx", mode: 0o600 }))
          .catch(() => undefined);
      }),

    add: (name, content, usedAtMs) =>
      serialize(name, async () => {
        if (touchedAtMs.has(name)) return false;
        try {
          // No fsync: a record that a crash truncates grants nothing when it is read.
          const options = { exclusive: true, fsync: "none" } as const;
          await writeFileAtomic(path.join(directory, name), content, options);
        } catch (thrown) {
          if (errnoOf(thrown) === "EEXIST") return false;
          throw thrown;
        }
        await setTime(name, usedAtMs);
        return true;
      }),

    async list(only, signal) {
      const originMs = clock.nowMs() - clock.monotonicMs();
      const names = only && new Set(only.names);
      for (const [name, atMs] of touchedAtMs)
        if (only && originMs + atMs >= only.sinceMs) names?.add(name);
      const stored = await listRecords(cacheDir, kind, names, signal);
      const records = stored.filter(({ name }) => !unwritten.has(name));
      for (const [name, { content }] of unwritten)
        if (content !== null && RECORD_KINDS[kind].pattern.test(name))
          records.push({ kind, name, sizeBytes: content.length, usedAtMs: 0 });
      return records.map((record) => ({
        ...record,
        usedAtMs: Math.max(
          record.usedAtMs,
          originMs + (touchedAtMs.peek(record.name) ?? -Infinity),
        ),
      }));
    },
  };
}
