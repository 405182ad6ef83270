import { open } from "node:fs/promises";
import { READ_NO_FOLLOW } from "../../util/open-flags.js";

const MAX_BYTES = 4 * 1024;
/** The clock skew allowed between machines that share a volume. */
const MAX_AHEAD_MS = 5 * 60_000;
const ISO_TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/u;

/**
 * Reads a regular file of at most `maxBytes` (default 4 KiB). Throws otherwise, with code ENOENT if
 * it is missing.
 */
export async function readSmallFile(
  filePath: string,
  maxBytes = MAX_BYTES,
): Promise<Buffer> {
  const file = await open(filePath, READ_NO_FOLLOW);
  try {
    const stats = await file.stat();
    if (!stats.isFile()) throw new Error("not a regular file");
    const buffer = Buffer.alloc(Math.min(stats.size, maxBytes) + 1);
    const { bytesRead } = await file.read(buffer, 0, buffer.length, 0);
    if (bytesRead > maxBytes) throw new Error(`more than ${maxBytes} bytes`);
    return buffer.subarray(0, bytesRead);
  } finally {
    await file.close();
  }
}

/** Parses a record. Throws unless it is a JSON object. */
export function fieldsOf(content: Buffer): ReadonlyMap<string, unknown> {
  const value: unknown = JSON.parse(content.toString());
  if (typeof value !== "object" || value === null)
    throw new Error("not a JSON object");
  return new Map<string, unknown>(Object.entries(value));
}

/** Formats a record timestamp as ISO 8601 with milliseconds. */
export function timeText(unixMs: number): string {
  return new Date(unixMs).toISOString();
}

/**
 * Parses a record timestamp into Unix ms. Throws if it is invalid or more than five minutes in the
 * future.
 */
export function readTime(value: unknown, nowMs: number): number {
  if (typeof value !== "string" || !ISO_TIME.test(value))
    throw new Error("expected a time in UTC with milliseconds");
  const timeMs = Date.parse(value);
  if (Number.isNaN(timeMs)) throw new Error("invalid timestamp");
  if (timeMs > nowMs + MAX_AHEAD_MS)
    throw new Error("timestamp is in the future");
  return timeMs;
}

/** When the registry sent the response in an access record or tag resolution; otherwise 0. */
export function timestampOf(content: Buffer): number {
  try {
    const fields = fieldsOf(content);
    return readTime(
      fields.get("provedAt") ?? fields.get("resolvedAt"),
      Infinity,
    );
  } catch {
    return 0;
  }
}
