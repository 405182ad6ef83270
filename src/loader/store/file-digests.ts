import { createHmac, timingSafeEqual } from "node:crypto";
import type { BigIntStats } from "node:fs";
import path from "node:path";
import { errnoOf, errorText } from "../../common/errors.js";
import type { Digest, Logger } from "../../common/ports.js";
import { writeFileAtomic } from "../../util/atomic-file.js";
import { fileStateKey } from "./hash-file.js";
import { openCacheDir } from "./cache-dir.js";
import { fieldsOf, readSmallFile } from "./record-file.js";

/**
 * Persists the digests of large files, keyed by their `lstat` state, so that a restart need not
 * hash them again. Small files are not stored.
 */
export interface FileDigests {
  /** Returns `null` if there is no valid record. Never rejects. */
  read(stats: BigIntStats): Promise<Digest | null>;
  /** Never rejects. If the write fails, the next process hashes the file again. */
  write(stats: BigIntStats, digest: Digest): Promise<void>;
}

/** Reading a record takes as long as hashing about 200 KB, and writing one takes much longer. */
const MIN_BYTES = 1024 * 1024;
const SECOND_NS = 1_000_000_000n;

/**
 * Opens `<cacheDir>/refs`. File digest records share that directory with cached tag resolutions and
 * are swept with them.
 * @param key HMAC key for the records. Compiled code is looked up by digest, so a forged record
 * would run a different module.
 * @throws LoaderError cache-unwritable if the directory cannot be opened
 */
export function createFileDigests(
  cacheDir: string,
  key: Uint8Array,
  logger: Logger,
): FileDigests {
  const directory = openCacheDir(cacheDir, "refs");
  return {
    async read(stats) {
      if (!isCacheable(stats)) return null;
      const state = fileStateKey(stats);
      const filePath = path.join(directory, fileNameOf(state, key));
      try {
        return readDigest(state, fieldsOf(await readSmallFile(filePath)), key);
      } catch (error) {
        if (errnoOf(error) !== "ENOENT")
          logger.debug(
            { path: filePath, reason: errorText(error) },
            "ignoring an unreadable file digest record",
          );
        return null;
      }
    },
    async write(stats, digest) {
      if (!isCacheable(stats)) return;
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
          "cannot store a file digest; the file will be hashed again after a restart",
        );
      }
    },
  };
}

/**
 * Whether a file is large and has a reliable change time. A whole-second ctime indicates a coarse
 * clock, or a container image in which all files have the same time.
 */
function isCacheable({ ctimeNs, size }: BigIntStats): boolean {
  return size >= MIN_BYTES && ctimeNs % SECOND_NS !== 0n;
}

/**
 * Uses the same file name format as cached tag resolutions. Processes with different keys do not
 * overwrite each other's records.
 */
function fileNameOf(state: string, key: Uint8Array): string {
  const hmac = createHmac("sha256", key);
  return `${hmac.update(`file name\0${state}`).digest("hex")}.json`;
}

/** The prefix provides domain separation from compiled artifacts, which use the same key. */
function macOf(state: string, digest: Digest, key: Uint8Array): Buffer {
  const hmac = createHmac("sha256", key);
  return hmac.update(`file digest\0${state}\0${digest}`).digest();
}

/** Throws if the record is malformed or fails authentication. */
function readDigest(
  state: string,
  fields: ReadonlyMap<string, unknown>,
  key: Uint8Array,
): Digest {
  // Only a valid digest is ever given a MAC.
  const digest = String(fields.get("digest")) as Digest;
  const expected = macOf(state, digest, key);
  const got = Buffer.from(String(fields.get("mac")), "hex");
  if (got.length !== expected.length || !timingSafeEqual(got, expected))
    throw new Error("the record is for another file or key");
  return digest;
}
