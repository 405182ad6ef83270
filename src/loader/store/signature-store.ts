import { lutimes } from "node:fs/promises";
import path from "node:path";

import { errnoOf, errorText } from "../../common/errors.js";
import type { Clock, Digest, Logger } from "../../common/ports.js";
import { digestOf } from "../chunks.js";
import type { Evidence } from "../signatures/evidence.js";
import { writeFileAtomic } from "../../util/atomic-file.js";
import { createLogOnce } from "../../util/log-once.js";
import { openCacheDir } from "./cache-dir.js";
import { createKeyedQueue } from "./keyed-queue.js";
import { readRecord } from "./record-file.js";
import { tidyStore } from "./tidy-store.js";

/**
 * A record's key: a digest in a repository. Earlier releases keyed records by digest alone;
 * `location: null` selects such a record.
 */
export interface SignedSubject {
  readonly location: string | null;
  readonly digest: Digest;
}

/**
 * Caches signatures that passed verification earlier. The records are not trusted: each signature
 * is verified again.
 */
export interface SignatureStore {
  /**
   * Returns the stored signatures, newest first, or null if there is no readable record. Never
   * rejects.
   */
  read(subject: SignedSubject): Promise<readonly Evidence[] | null>;
  /**
   * Adds a signature to the record. If `evidence` is null, only creates the record. Never rejects.
   */
  keep(subject: SignedSubject, evidence: Evidence | null): Promise<void>;
  /** Marks a record as in use, so that it is not removed. Never rejects. */
  touch(subject: SignedSubject): Promise<void>;
}

/**
 * One record can hold signatures from several signers, because policies may trust different ones.
 */
const MAX_KEPT = 8;
const MAX_BYTES = 4 * 1024 * 1024;
/**
 * The write limit per process, because a tenant can copy one signed module to any number of
 * repositories.
 */
const MAX_WRITTEN_BYTES = 128 * 1024 * 1024;
const DISK_BLOCK_BYTES = 4096;
const RECORD_NAME = /^[0-9a-f]{64}\.json$/u;

/**
 * Opens `<cacheDir>/signatures`, and removes leftover temporary files and records unused for 90
 * days.
 * @throws LoaderError cache-unwritable if the directory cannot be opened
 */
export function createSignatureStore(
  cacheDir: string,
  clock: Clock,
  logger: Logger,
): SignatureStore {
  const directory = openCacheDir(cacheDir, "signatures");
  tidyStore(directory, RECORD_NAME, clock.nowMs(), logger);
  const serialize = createKeyedQueue();
  const logOnce = createLogOnce();
  let writtenBytes = 0;

  function pathOf({ digest, location }: SignedSubject): string {
    const key =
      location === null
        ? digest
        : digestOf(Buffer.from(`${location}@${digest}`));
    return path.join(directory, `${key.slice("sha256:".length)}.json`);
  }

  function warn(reason: string): void {
    if (!logOnce.shouldLog()) return;
    logger.warn(
      { directory, reason },
      "cannot cache module signatures; verifying them after a restart will need the registry",
    );
  }

  async function read(
    subject: SignedSubject,
  ): Promise<readonly Evidence[] | null> {
    const filePath = pathOf(subject);
    try {
      const { fields } = await readRecord(filePath, MAX_BYTES);
      const kept = fields.get("signatures");
      return Array.isArray(kept) ? kept.filter(isEvidence) : [];
    } catch (error) {
      if (errnoOf(error) !== "ENOENT")
        logger.debug(
          { path: filePath, reason: errorText(error) },
          "ignoring an unreadable signature record",
        );
      return null;
    }
  }

  return {
    read,
    keep: (subject, evidence) =>
      serialize(pathOf(subject), async () => {
        const added = JSON.stringify(evidence);
        const others = ((await read(subject)) ?? []).filter(
          (other) => JSON.stringify(other) !== added,
        );
        const signatures = [evidence ?? [], others].flat().slice(0, MAX_KEPT);
        const content = JSON.stringify({ signatures });
        writtenBytes += Math.max(Buffer.byteLength(content), DISK_BLOCK_BYTES);
        if (writtenBytes > MAX_WRITTEN_BYTES) {
          warn("this process has written 128 MiB of signatures");
          return;
        }
        await writeFileAtomic(pathOf(subject), content).catch(
          (error: unknown) => warn(errnoOf(error)),
        );
      }),
    async touch(subject) {
      const nowS = clock.nowMs() / 1000;
      await lutimes(pathOf(subject), nowS, nowS).catch(() => null);
    },
  };
}

function isEvidence(value: unknown): value is Evidence {
  if (typeof value !== "object" || value === null) return false;
  const { isKeyless, kind, signature, text } = value as Record<string, unknown>;
  if (typeof text !== "string") return false;
  return (
    kind === "bundle" ||
    (kind === "payload" &&
      typeof signature === "string" &&
      typeof isKeyless === "boolean")
  );
}
