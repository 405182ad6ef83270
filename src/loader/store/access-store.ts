import { LRUCache } from "lru-cache";
import type { Clock, Logger } from "../../common/ports.js";
import { entryLimit } from "../../util/lru.js";
import { type AccessKey, accessKey, createAccessName } from "./access-name.js";
import { openSalt } from "./access-salt.js";
import { createKeyedQueue } from "./keyed-queue.js";
import { openRecordDir, type RecordDir } from "./record-dir.js";
import { fieldsOf, readTime, timeText } from "./record-file.js";

/** Persists when a location last served a digest to an identity. Its methods never reject. */
export interface AccessStore {
  readonly records: RecordDir;
  /** When access was last verified, as Unix time in ms, or null if there is no valid record. */
  provedAt(key: AccessKey): Promise<number | null>;
  /** Records a successful access. */
  record(key: AccessKey, atMs: number): Promise<void>;
  /** Deletes the record. */
  forget(key: AccessKey): Promise<void>;
  /**
   * Stores a refusal inside the record that it restricts, if that exists. No sweep or partial copy
   * can then keep the record without the refusal.
   */
  addRefusal(key: AccessKey, refusal: AccessKey): Promise<void>;
  /** Whether a record that `provedAt` has just found contains the refusal. Reads no file. */
  hasRefusal(key: AccessKey, refusal: AccessKey): Promise<boolean>;
}

interface AccessRecord {
  /** The file name. */
  readonly name: string;
  readonly provedAtMs: number;
  /** The names of the refusals' own records. Earlier releases ignore this field. */
  readonly refusals: readonly string[];
}

const MAX_IN_MEMORY = 10_000;
/** This many fit into a record. An older refusal has only its own record. */
const MAX_REFUSALS = 50;
const WRITE_WARNING = "cannot write access records; a restart will lose them";

/**
 * Opens `<cacheDir>/access`. The last 10,000 records are also cached in memory.
 * @param saltKey see `openSalt`
 * @throws LoaderError cache-unwritable if the directory cannot be opened
 */
export function createAccessStore(
  cacheDir: string,
  clock: Clock,
  logger: Logger,
  saltKey?: Uint8Array | null,
): AccessStore {
  const records = openRecordDir(
    cacheDir,
    "access",
    clock,
    logger,
    WRITE_WARNING,
  );
  const serialize = createKeyedQueue();
  const known = new LRUCache<string, AccessRecord>(entryLimit(MAX_IN_MEMORY));
  const nameOf = createAccessName(openSalt(records, saltKey));

  function inMemory(key: AccessKey): AccessRecord | undefined {
    const record = known.get(accessKey(key));
    return record && records.use(record.name) ? record : undefined;
  }

  async function read(key: AccessKey): Promise<AccessRecord | null> {
    const name = await nameOf(key);
    const record = await records.read(name, (content) => {
      if (key.isRefusal && content.length === 0)
        return { name, provedAtMs: 0, refusals: [] };
      const fields = fieldsOf(content);
      const provedAtMs = readTime(fields.get("provedAt"), clock.nowMs());
      const refusals = [fields.get("refusals") ?? []].flat().map(String);
      return { name, provedAtMs, refusals };
    });
    known.set(accessKey(key), record ?? undefined);
    return record;
  }

  async function write(key: AccessKey, record: AccessRecord): Promise<void> {
    const { name, provedAtMs, refusals } = record;
    known.set(accessKey(key), record);
    const content = JSON.stringify({
      provedAt: timeText(provedAtMs),
      ...(refusals.length > 0 && { refusals }),
    });
    const result = await records.write(name, Buffer.from(content));
    if (result === "failed" && key.isRefusal) await records.truncate(name);
  }

  /** Calls `work` with the current record, after all earlier changes to it. */
  function withRecord<T>(
    key: AccessKey,
    work: (record: AccessRecord | null) => T | Promise<T>,
  ): Promise<T> {
    return serialize(accessKey(key), async () =>
      work(inMemory(key) ?? (await read(key))),
    );
  }

  return {
    records,

    async provedAt(key) {
      const record = inMemory(key) ?? (await withRecord(key, (found) => found));
      return record?.provedAtMs ?? null;
    },

    record: (key, provedAtMs) =>
      withRecord(key, async (present) => {
        const refusals = present?.refusals ?? [];
        await write(key, { name: await nameOf(key), provedAtMs, refusals });
      }),

    forget: (key) =>
      serialize(accessKey(key), async () => {
        known.delete(accessKey(key));
        await records.write(await nameOf(key), null);
      }),

    addRefusal: (key, refusal) =>
      withRecord(key, async (present) => {
        const name = await nameOf(refusal);
        if (present === null || present.refusals.includes(name)) return;
        const refusals = [...present.refusals, name].slice(-MAX_REFUSALS);
        await write(key, { ...present, refusals });
      }),

    async hasRefusal(key, refusal) {
      const refusals = known.get(accessKey(key))?.refusals ?? [];
      return refusals.length > 0 && refusals.includes(await nameOf(refusal));
    },
  };
}
