import { createHash } from "node:crypto";
import type { BigIntStats } from "node:fs";
import { type FileHandle, lstat, open, unlink } from "node:fs/promises";
import type { Digest } from "../../common/ports.js";
import { errnoOf } from "../../common/errors.js";
import { READ_NO_FOLLOW } from "../../util/open-flags.js";

/** The result of verifying a file against a digest. */
export type Verification =
  | { readonly kind: "ok"; readonly sizeBytes: number }
  | { readonly kind: "absent" }
  | { readonly kind: "unreadable"; readonly reason: string }
  /** The content did not match, and the file was removed if possible. */
  | { readonly kind: "mismatch"; readonly got: Digest };

/** About a millisecond of hashing between yields to the event loop. */
const CHUNK_BYTES = 256 * 1024;

/**
 * Reads the regular file `filePath` and verifies it against `digest`. Never rejects.
 * @param onChunk called after each read; tests change the file there
 */
export async function verifyFile(
  filePath: string,
  digest: Digest,
  onChunk?: () => void,
): Promise<Verification> {
  let file: FileHandle | undefined;
  try {
    file = await open(filePath, READ_NO_FOLLOW);
    const stats = await file.stat({ bigint: true });
    if (!stats.isFile())
      return { kind: "unreadable", reason: "not a regular file" };
    const { got, sizeBytes } = await readAll(file, Number(stats.size), onChunk);
    if (got === digest) return { kind: "ok", sizeBytes };
    await remove(filePath, stats);
    return { kind: "mismatch", got };
  } catch (error) {
    const reason = errnoOf(error);
    return reason === "ENOENT"
      ? { kind: "absent" }
      : { kind: "unreadable", reason };
  } finally {
    await file?.close().catch(() => undefined);
  }
}

/** Stops soon after the file's original size, because a file that grows cannot match anyway. */
async function readAll(
  file: FileHandle,
  maxBytes: number,
  onChunk?: () => void,
): Promise<{ got: Digest; sizeBytes: number }> {
  const hash = createHash("sha256");
  const buffer = Buffer.allocUnsafe(Math.min(CHUNK_BYTES, maxBytes + 1));
  let sizeBytes = 0;
  while (sizeBytes <= maxBytes) {
    const { bytesRead } = await file.read(buffer, 0, buffer.length, sizeBytes);
    if (bytesRead === 0) break;
    hash.update(buffer.subarray(0, bytesRead));
    onChunk?.();
    sizeBytes += bytesRead;
  }
  return { got: `sha256:${hash.digest("hex")}`, sizeBytes };
}

/**
 * Removes the file only if it is still the same inode. Another process may have replaced it with a
 * valid one.
 */
async function remove(filePath: string, read: BigIntStats): Promise<void> {
  try {
    const now = await lstat(filePath, { bigint: true });
    if (now.dev === read.dev && now.ino === read.ino) await unlink(filePath);
  } catch {
    // The next read detects the mismatch and retries the removal.
  }
}
