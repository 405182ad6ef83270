import { createHash } from "node:crypto";
import type { Clock, Digest, Logger } from "../../common/ports.js";
import { parseDigest } from "../reference/digest.js";
import type { OnStep } from "../../util/atomic-file.js";
import { createKeyedQueue } from "./keyed-queue.js";
import {
  openRecordDir,
  type RecordDir,
  type WriteResult,
} from "./record-dir.js";
import { fieldsOf, readTime, timeText } from "./record-file.js";

/** A cached tag resolution: the digest that a tag last resolved to. */
export interface Pointer {
  readonly digest: Digest;
  /** Unix time in ms. */
  readonly resolvedAtMs: number;
}

/**
 * Persists tag resolutions as a fallback for registry outages. Keys are canonical
 * `host/repository:tag` strings.
 */
export interface PointerStore {
  readonly records: RecordDir;
  /** Returns `null` if there is no valid pointer. Never rejects. */
  read(key: string): Promise<Pointer | null>;
  /**
   * Never rejects; a `failed` write has already been logged.
   *
   * Returns `kept` if the stored pointer is newer, or has the same digest and is less than ten
   * seconds older. That saves a write per request for a busy tag, so a pointer can appear up to ten
   * seconds older than it is.
   */
  write(
    key: string,
    digest: Digest,
    resolvedAtMs: number,
  ): Promise<WriteResult>;
}

const MIN_REWRITE_INTERVAL_MS = 10_000;

/**
 * Opens `<cacheDir>/refs` and removes leftover temporary files.
 * @param onStep awaited after each step of a write; tests pause there
 * @throws LoaderError cache-unwritable if the directory cannot be opened
 */
export function createPointerStore(
  cacheDir: string,
  clock: Clock,
  logger: Logger,
  onStep?: OnStep,
): PointerStore {
  const records = openRecordDir(
    cacheDir,
    "refs",
    clock,
    logger,
    "cannot store a tag's digest for use during registry outages",
  );
  const serialize = createKeyedQueue();
  const read = (key: string): Promise<Pointer | null> =>
    records.read(fileNameOf(key), (content) =>
      readPointer(key, fieldsOf(content), clock),
    );

  return {
    records,
    read,
    write: (key, digest, resolvedAtMs) =>
      serialize(key, async () => {
        const before = await read(key);
        if (!supersedes(before, digest, resolvedAtMs)) return "kept";
        const shouldPublish = async () =>
          supersedes(await read(key), digest, resolvedAtMs);
        const record = { ref: key, digest, resolvedAt: timeText(resolvedAtMs) };
        // Check again just before the rename, because another process may have written a newer
        // pointer in the meantime.
        const result = await records.write(
          fileNameOf(key),
          Buffer.from(JSON.stringify(record)),
          { onStep, shouldPublish },
        );
        if (result === "failed" && before !== null && before.digest !== digest)
          await records.truncate(fileNameOf(key));
        return result;
      }),
  };
}

/** The key is hashed, so that it can have any length and is case-sensitive on every file system. */
function fileNameOf(key: string): string {
  return `${createHash("sha256").update(`oci\0${key}`).digest("hex")}.json`;
}

/** Throws if the record is malformed or belongs to another tag. */
function readPointer(
  key: string,
  fields: ReadonlyMap<string, unknown>,
  clock: Clock,
): Pointer {
  if (fields.get("ref") !== key)
    throw new Error("the record is for another tag");
  const digest = fields.get("digest");
  const parsed = parseDigest(typeof digest === "string" ? digest : "");
  if (parsed.kind === "error") throw new Error(parsed.message);
  const resolvedAtMs = readTime(fields.get("resolvedAt"), clock.nowMs());
  return { digest: parsed.value, resolvedAtMs };
}

function supersedes(
  present: Pointer | null,
  digest: Digest,
  resolvedAtMs: number,
): boolean {
  if (present === null) return true;
  const laterByMs = resolvedAtMs - present.resolvedAtMs;
  return laterByMs >= (present.digest === digest ? MIN_REWRITE_INTERVAL_MS : 0);
}
