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
  /** Lists a tag's record in an image's record, if that exists. A full list drops its oldest tag. */
  addTag(image: AccessKey, tag: AccessKey): Promise<void>;
  /** Whether a record that `provedAt` has just found lists the tag. Reads no file. */
  hasTag(image: AccessKey, tag: AccessKey): Promise<boolean>;
}

interface AccessRecord {
  /** The file name. */
  readonly name: string;
  readonly provedAtMs: number;
  /**
   * The file names of the tags' records. Earlier releases ignore this field, so it does not cover a
   * refusal that one of them stored and that has not recurred.
   */
  readonly tags: readonly string[];
}

const MAX_IN_MEMORY = 10_000;
/** This many fit into a record. */
const MAX_TAGS = 50;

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
    "cannot write access records; a restart will lose them",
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
        return { name, provedAtMs: 0, tags: [] };
      const fields = fieldsOf(content);
      const provedAtMs = readTime(fields.get("provedAt"), clock.nowMs());
      const tags = [fields.get("tags") ?? []].flat().map(String);
      return { name, provedAtMs, tags };
    });
    known.set(accessKey(key), record ?? undefined);
    return record;
  }

  async function write(key: AccessKey, record: AccessRecord): Promise<void> {
    const { name, provedAtMs, tags } = record;
    known.set(accessKey(key), record);
    const content = JSON.stringify({
      provedAt: timeText(provedAtMs),
      ...(tags.length > 0 && { tags }),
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
        const tags = present?.tags ?? [];
        await write(key, { name: await nameOf(key), provedAtMs, tags });
      }),

    forget: (key) =>
      serialize(accessKey(key), async () => {
        known.delete(accessKey(key));
        await records.write(await nameOf(key), null);
      }),

    addTag: (image, tag) =>
      withRecord(image, async (present) => {
        if (present === null) return;
        const name = await nameOf(tag);
        if (present.tags.includes(name)) return;
        const tags = [...present.tags, name].slice(-MAX_TAGS);
        await write(image, { ...present, tags });
      }),

    async hasTag(image, tag) {
      const tags = known.get(accessKey(image))?.tags ?? [];
      return tags.length > 0 && tags.includes(await nameOf(tag));
    },
  };
}
