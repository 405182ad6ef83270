import { createHmac, timingSafeEqual } from "node:crypto";
import type { BigIntStats } from "node:fs";
import path from "node:path";
import { errnoOf, errorText } from "../../common/errors.js";
import type { Digest, Logger } from "../../common/ports.js";
import { parseDigest } from "../reference/digest.js";
import { writeFileAtomic } from "../../util/atomic-file.js";
import { fileStateKey } from "./hash-file.js";
import { openCacheDir } from "./cache-dir.js";
import { readRecord } from "./record-file.js";

/**
 * What large files held in the state that their `lstat` gave, written down so that a restart need not
 * hash them again. Small ones are neither looked up nor written down.
 */
export interface FileDigests {
  /** `null` when there is no record, or none that can be believed. Never rejects. */
  read(stats: BigIntStats): Promise<Digest | null>;
  /** Never rejects: what cannot be written is hashed again by the next process. */
  write(stats: BigIntStats, digest: Digest): Promise<void>;
}

/** Reading a record takes as long as hashing some 200 KB, and writing one much longer. */
const MIN_BYTES = 1024 * 1024;
const SECOND_NS = 1_000_000_000n;

/**
 * Opens `<cacheDir>/refs`, where the pointers of tags lie, too, and are swept with these.
 * @param key authenticates the records: a module runs as what its digest says, so a forged one would
 *   run another module in its place
 * @throws LoaderError cache-unwritable when it cannot be opened
 */
export function createFileDigests(
  cacheDir: string,
  key: Uint8Array,
  logger: Logger,
): FileDigests {
  const directory = openCacheDir(cacheDir, "refs");
  return {
    async read(stats) {
      if (!isWorthIt(stats)) return null;
      const state = fileStateKey(stats);
      const filePath = path.join(directory, fileNameOf(state, key));
      try {
        return readDigest(state, (await readRecord(filePath)).fields, key);
      } catch (error) {
        if (errnoOf(error) !== "ENOENT")
          logger.debug(
            { path: filePath, reason: errorText(error) },
            "cannot use what is written down of a file",
          );
        return null;
      }
    },
    async write(stats, digest) {
      if (!isWorthIt(stats)) return;
      const file = fileStateKey(stats);
      const mac = macOf(file, digest, key).toString("hex");
      const content = JSON.stringify({ file, digest, mac });
      try {
        await writeFileAtomic(
          path.join(directory, fileNameOf(file, key)),
          content,
        );
      } catch (error) {
        logger.debug(
          { directory, reason: errnoOf(error) },
          "cannot write down what a file holds: the next start reads it again",
        );
      }
    },
  };
}

/**
 * Whether a file is large, and its change time tells its states apart: where that is in whole seconds,
 * the clock is coarse, or the file is part of an image in which all have the same.
 */
function isWorthIt({ ctimeNs, size }: BigIntStats): boolean {
  return size >= MIN_BYTES && ctimeNs % SECOND_NS !== 0n;
}

/** Like that of a pointer. Processes with keys of their own do not write over each other's. */
function fileNameOf(state: string, key: Uint8Array): string {
  const hmac = createHmac("sha256", key);
  return `${hmac.update(`file name\0${state}`).digest("hex")}.json`;
}

/** With words before it that no artifact begins with: they have the same key. */
function macOf(state: string, digest: Digest, key: Uint8Array): Buffer {
  const hmac = createHmac("sha256", key);
  return hmac.update(`file digest\0${state}\0${digest}`).digest();
}

/** Throws what is wrong with the record. */
function readDigest(
  state: string,
  fields: ReadonlyMap<string, unknown>,
  key: Uint8Array,
): Digest {
  const digest = parseDigest(String(fields.get("digest")));
  if (digest.kind === "error") throw new Error(digest.message);
  const expected = macOf(state, digest.value, key);
  const got = Buffer.from(String(fields.get("mac")), "hex");
  if (got.length !== expected.length || !timingSafeEqual(got, expected))
    throw new Error("it is of another file, or was made with another key");
  return digest.value;
}
