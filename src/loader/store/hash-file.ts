import { createHash } from "node:crypto";
import type { BigIntStats } from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import type { Digest } from "../../common/ports.js";
import { errnoOf } from "../../common/errors.js";
import type { LoaderErrorCode } from "../error.js";
import { READ_NO_FOLLOW } from "../../util/open-flags.js";

/** A digest, or the reason why hashing failed. */
export type HashResult =
  | { readonly kind: "ok"; readonly digest: Digest }
  | {
      readonly kind: "refused";
      readonly code: LoaderErrorCode;
      readonly reason: string;
      readonly cause?: unknown;
    };

/** The result for a caller that cancelled before hashing finished. */
export const CANCELLED = {
  kind: "refused",
  code: "resolve-cancelled",
  reason: "the request ended while the file was being read",
} as const satisfies HashResult;

/** About a millisecond of hashing between yields to the event loop. */
const CHUNK_BYTES = 256 * 1024;

const CHANGED = {
  kind: "refused",
  code: "module-changed",
  reason: "the file changed while it was being read",
} as const satisfies HashResult;

/**
 * Returns the SHA-256 of a regular file whose `lstat` result is `stats`. Reads at most `stats.size`
 * bytes, and fails if the file is replaced or modified before or during the read.
 */
export async function hashFile(
  filePath: string,
  stats: BigIntStats,
  signal: AbortSignal,
): Promise<HashResult> {
  let file: FileHandle | undefined;
  try {
    file = await open(filePath, READ_NO_FOLLOW);
    if (!isUnchanged(stats, await file.stat({ bigint: true }))) return CHANGED;
    const result = await hashContent(file, Number(stats.size), signal);
    return isUnchanged(stats, await file.stat({ bigint: true }))
      ? result
      : CHANGED;
  } catch (error) {
    return openOrReadFailed(error, stats);
  } finally {
    await file?.close();
  }
}

/** The stat fields that change when a file is modified or replaced. */
const STATE = ["dev", "ino", "size", "mtimeNs", "ctimeNs"] as const;

/** A cache key that changes whenever the file is modified or replaced. */
export function fileStateKey(stats: BigIntStats): string {
  return STATE.map((name) => stats[name]).join(":");
}

/** Whether `now` describes a regular file in the same state as `before`. */
export function isUnchanged(before: BigIntStats, now: BigIntStats): boolean {
  return now.isFile() && STATE.every((name) => before[name] === now[name]);
}

async function hashContent(
  file: FileHandle,
  sizeBytes: number,
  signal: AbortSignal,
): Promise<HashResult> {
  const hash = createHash("sha256");
  const buffer = Buffer.allocUnsafe(Math.min(CHUNK_BYTES, sizeBytes));
  for (let offset = 0; offset < sizeBytes;) {
    if (signal.aborted) return CANCELLED;
    const wanted = Math.min(buffer.length, sizeBytes - offset);
    const { bytesRead } = await file.read(buffer, 0, wanted, offset);
    if (bytesRead === 0) return CHANGED;
    hash.update(buffer.subarray(0, bytesRead));
    offset += bytesRead;
  }
  return { kind: "ok", digest: `sha256:${hash.digest("hex")}` };
}

function openOrReadFailed(cause: unknown, stats: BigIntStats): HashResult {
  const errno = errnoOf(cause);
  // `lstat` just found a regular file here, so these errors mean that it was removed or replaced by
  // a link.
  if (errno === "ENOENT" || errno === "ELOOP") return CHANGED;
  const why = errno === "EACCES" ? `: ${describePermissions(stats)}` : "";
  const reason = `the file cannot be read (${errno})${why}`;
  return { kind: "refused", code: "module-unreadable", reason, cause };
}

/**
 * Describes the file's mode and owner and this process's user. Mismatches are common on volumes.
 */
function describePermissions({ mode, uid }: BigIntStats): string {
  const octalMode = (mode & 0o777n).toString(8).padStart(4, "0");
  return `its mode is ${octalMode} and its owner user ${uid}, this program is user ${process.geteuid?.() ?? "unknown"}`;
}
