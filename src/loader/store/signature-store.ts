import type { Clock, Digest, Logger } from "../../common/ports.js";
import { digestOf } from "../chunks.js";
import type { Evidence } from "../signatures/evidence.js";
import { createKeyedQueue } from "./keyed-queue.js";
import { openRecordDir, type RecordDir } from "./record-dir.js";
import { fieldsOf } from "./record-file.js";
import { diskBytesOf, sweepRecords } from "./retention.js";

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
  readonly records: RecordDir;
  /**
   * Returns the stored signatures, newest first, or null if there is no readable record. Never
   * rejects.
   */
  read(subject: SignedSubject): Promise<readonly Evidence[] | null>;
  /**
   * Adds a signature to the record. If `evidence` is null, only creates the record. Never rejects.
   */
  keep(subject: SignedSubject, evidence: Evidence | null): Promise<void>;
}

/**
 * One record can hold signatures from several signers, because policies may trust different ones.
 */
const MAX_KEPT = 8;
/**
 * Writing this much starts a sweep, because a tenant can copy one signed module to any number of
 * repositories between two periodic sweeps.
 */
const SWEEP_AFTER_BYTES = 8 * 1024 * 1024;

/**
 * Opens `<cacheDir>/signatures`.
 * @throws LoaderError cache-unwritable if the directory cannot be opened
 */
export function createSignatureStore(
  cacheDir: string,
  clock: Clock,
  logger: Logger,
): SignatureStore {
  const records = openRecordDir(
    cacheDir,
    "signatures",
    clock,
    logger,
    "cannot cache module signatures; verifying them after a restart will need the registry",
  );
  const serialize = createKeyedQueue();
  let writtenBytes = 0;

  const read: SignatureStore["read"] = (subject) =>
    records.read(recordNameOf(subject), (content) => {
      const kept = fieldsOf(content).get("signatures");
      return Array.isArray(kept) ? kept.filter(isEvidence) : [];
    });

  return {
    records,
    read,
    keep: (subject, evidence) =>
      serialize(recordNameOf(subject), async () => {
        const added = JSON.stringify(evidence);
        const others = ((await read(subject)) ?? []).filter(
          (other) => JSON.stringify(other) !== added,
        );
        const signatures = [evidence ?? [], others].flat().slice(0, MAX_KEPT);
        const content = Buffer.from(JSON.stringify({ signatures }));
        await records.write(recordNameOf(subject), content);
        writtenBytes += diskBytesOf({ sizeBytes: content.length });
        if (writtenBytes < SWEEP_AFTER_BYTES) return;
        writtenBytes = 0;
        await sweepRecords(cacheDir, "signatures", clock.nowMs(), logger);
      }),
  };
}

export function recordNameOf({ digest, location }: SignedSubject): string {
  const key =
    location === null ? digest : digestOf(Buffer.from(`${location}@${digest}`));
  return `${key.slice("sha256:".length)}.json`;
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
