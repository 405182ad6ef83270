import { createHash } from "node:crypto";
import path from "node:path";
import { errnoOf, errorText } from "../../common/errors.js";
import type { Clock, Digest, Logger } from "../../common/ports.js";
import { parseDigest } from "../reference/digest.js";
import { type OnStep, writeFileAtomic } from "../../util/atomic-file.js";
import { createLogReminder } from "../../util/log-once.js";
import { openCacheDir } from "./cache-dir.js";
import { createKeyedQueue } from "./keyed-queue.js";
import { readRecord, readTime, timeText } from "./record-file.js";
import { tidyStore } from "./tidy-store.js";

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
  ): Promise<"written" | "kept" | "failed">;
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
  const directory = openCacheDir(cacheDir, "refs");
  const serialize = createKeyedQueue();
  const logOnce = createLogReminder(clock);
  tidyStore(directory, null, clock.nowMs(), logger);

  async function read(key: string): Promise<Pointer | null> {
    const filePath = path.join(directory, fileNameOf(key));
    try {
      return readPointer(key, (await readRecord(filePath)).fields, clock);
    } catch (error) {
      if (errnoOf(error) !== "ENOENT")
        logger.debug(
          { path: filePath, reason: errorText(error) },
          "ignoring an unreadable tag record",
        );
      return null;
    }
  }

  function warnRateLimited(errno: string): void {
    if (!logOnce.shouldLog(errno)) return;
    logger.warn(
      { directory, reason: errno },
      "cannot store a tag's digest for use during registry outages",
    );
  }

  return {
    read,
    write: (key, digest, resolvedAtMs) =>
      serialize(key, async () => {
        const needsWrite = async (): Promise<boolean> => {
          const present = await read(key);
          return present === null || supersedes(present, digest, resolvedAtMs);
        };
        if (!(await needsWrite())) return "kept";
        const record = { ref: key, digest, resolvedAt: timeText(resolvedAtMs) };
        try {
          // Check again just before the rename, because another process may have written a newer
          // pointer in the meantime.
          const isWritten = await writeFileAtomic(
            path.join(directory, fileNameOf(key)),
            JSON.stringify(record),
            { onStep, shouldPublish: needsWrite },
          );
          return isWritten ? "written" : "kept";
        } catch (error) {
          warnRateLimited(errnoOf(error));
          return "failed";
        }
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
  present: Pointer,
  digest: Digest,
  resolvedAtMs: number,
): boolean {
  const laterByMs = resolvedAtMs - present.resolvedAtMs;
  return laterByMs >= (present.digest === digest ? MIN_REWRITE_INTERVAL_MS : 0);
}
