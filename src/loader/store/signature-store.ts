import { lutimes } from "node:fs/promises";
import path from "node:path";

import { errnoOf, errorText } from "../../common/errors.js";
import type { Clock, Digest, Logger } from "../../common/ports.js";
import type { Evidence } from "../signatures/evidence.js";
import { writeFileAtomic } from "../../util/atomic-file.js";
import { createLogOnce } from "../../util/log-once.js";
import { openCacheDir } from "./cache-dir.js";
import { createKeyedQueue } from "./keyed-queue.js";
import { readRecord } from "./record-file.js";
import { tidyStore } from "./tidy-store.js";

/**
 * Signatures that were good once, by the digest that they are for. Lying here makes none good: each
 * is its own proof, and is verified again.
 */
export interface SignatureStore {
  /** The one kept last first. Never rejects: what cannot be read is as if it were not there. */
  read(digest: Digest): Promise<readonly Evidence[]>;
  /** Never rejects. */
  keep(digest: Digest, evidence: Evidence): Promise<void>;
  /** Says that a digest is in use, so that its signatures stay. Never rejects. */
  touch(digest: Digest): Promise<void>;
}

/** One file of these may have the bundles of several signers, as different policies want them. */
const MAX_KEPT = 8;
const MAX_BYTES = 4 * 1024 * 1024;
const RECORD_NAME = /^[0-9a-f]{64}\.json$/u;

/**
 * Opens `<cacheDir>/signatures`, removes those of digests that nobody used for 90 days and what a
 * killed process left there.
 * @throws LoaderError cache-unwritable when it cannot be opened
 */
export function createSignatureStore(
  cacheDir: string,
  clock: Clock,
  logger: Logger,
): SignatureStore {
  const directory = openCacheDir(cacheDir, "signatures");
  tidyStore(directory, RECORD_NAME, clock.nowMs(), logger);
  const inTurn = createKeyedQueue();
  const logOnce = createLogOnce();
  const nameOf = (digest: Digest) => `${digest.slice("sha256:".length)}.json`;

  async function read(digest: Digest): Promise<readonly Evidence[]> {
    const filePath = path.join(directory, nameOf(digest));
    try {
      const { fields } = await readRecord(filePath, MAX_BYTES);
      const kept = fields.get("signatures");
      return Array.isArray(kept) ? kept.filter(isEvidence) : [];
    } catch (error) {
      if (errnoOf(error) !== "ENOENT")
        logger.debug(
          { path: filePath, reason: errorText(error) },
          "cannot use the signatures that were kept of a module",
        );
      return [];
    }
  }

  return {
    read,
    keep: (digest, evidence) =>
      inTurn(digest, async () => {
        const added = JSON.stringify(evidence);
        const others = (await read(digest)).filter(
          (other) => JSON.stringify(other) !== added,
        );
        const signatures = [evidence, ...others].slice(0, MAX_KEPT);
        const content = JSON.stringify({ signatures });
        try {
          await writeFileAtomic(path.join(directory, nameOf(digest)), content);
        } catch (error) {
          if (!logOnce.shouldLog()) return;
          logger.warn(
            { directory, reason: errnoOf(error) },
            "cannot keep the signatures of modules: after a restart their registry must answer",
          );
        }
      }),
    async touch(digest) {
      const nowS = clock.nowMs() / 1000;
      const filePath = path.join(directory, nameOf(digest));
      await lutimes(filePath, nowS, nowS).catch(() => null);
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
