import { readFileSync, statSync } from "node:fs";

import { errnoOf, errorText, escaped, quoted } from "../../common/errors.js";
import { asUtf8, whyNotUtf8 } from "../../util/formats/utf8.js";
import { FileError } from "./error.js";
import { fileLabel, nameOfFile, openInput, STDIN } from "./stdin.js";

/** Maximum size of an input file: ten times the size limit of a Kubernetes object. */
export const maxFileBytes = 16 * 1024 * 1024;
/** What to do about an export that exceeds a limit of the whole file. */
export const SPLIT_ADVICE =
  "export each kind or namespace to its own file, and pass their directory";

interface SizeLimit {
  readonly maxBytes: number;
  /** What to do about a larger file. */
  readonly advice: string;
}

const FILE_LIMIT: SizeLimit = {
  maxBytes: maxFileBytes,
  advice: "check that this is the right file, or split it into several",
};
/** An export of many objects may be almost as large as the longest string. */
const EXPORT_LIMIT: SizeLimit = {
  maxBytes: 500 * 1024 * 1024,
  advice: SPLIT_ADVICE,
};
/**
 * Maximum size of a `module recorded` output file: ten times the size of the recordings that a
 * server retains.
 */
const maxRecordingBytes = 1024 * 1024 * 1024;

/**
 * Reads a recording file as UTF-8 bytes. Its size limit is higher than that of other files.
 * @throws FileError file-unreadable, file-invalid
 */
export async function readRecordingBytes(location: string): Promise<Buffer> {
  const stream = openInput(location);
  const bytes = await readStreamBytes(stream, maxRecordingBytes, location);
  if (bytes.length <= maxRecordingBytes) return asUtf8(bytes);
  throw new FileError(
    "file-invalid",
    `${fileLabel(location)}: expected at most ${maxRecordingBytes} bytes (1 GiB), got more: write a file for each pod`,
  );
}

/**
 * Reads a file or pipe as UTF-8, or as UTF-16 if it has a byte order mark.
 * @throws FileError file-unreadable, file-invalid
 */
export async function readFileText(location: string): Promise<string> {
  return await readText(location, FILE_LIMIT);
}

/**
 * Reads a stream as text, with the same encodings as {@link readFileText}.
 * @param name the stream's name in error messages
 * @throws FileError file-unreadable, file-invalid
 */
export async function readStreamText(
  stream: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  name: string,
  limit = FILE_LIMIT,
): Promise<string> {
  const bytes = await readStreamBytes(stream, limit.maxBytes, name);
  return decodeText(bytes, name, limit);
}

/**
 * Like {@link readFileText}, with a higher size limit, for a file that `openExport` parses.
 * @throws FileError file-unreadable, file-invalid
 */
export async function readExportText(location: string): Promise<string> {
  return await readText(location, EXPORT_LIMIT);
}

/**
 * Synchronously reads a regular file that {@link readExportText} has read before.
 * @throws FileError file-unreadable, file-invalid
 */
export function rereadExportText(location: string): string {
  return readRegularFile(location, EXPORT_LIMIT);
}

async function readText(location: string, limit: SizeLimit): Promise<string> {
  const size = regularFileSize(location);
  if (size === null)
    return await readStreamText(
      openInput(location),
      nameOfFile(location),
      limit,
    );
  requireSize(size, location, limit);
  // For thousands of small files, asynchronous calls take several times as long.
  return readRegularFile(location, limit);
}

/** Returns null for a pipe, which can be read only once, and for a file that cannot be found. */
export function regularFileSize(location: string): number | null {
  if (location === STDIN) return null;
  try {
    const stats = statSync(location);
    return stats.isFile() ? stats.size : null;
  } catch {
    return null;
  }
}

function readRegularFile(location: string, limit: SizeLimit): string {
  let bytes: Buffer;
  try {
    bytes = readFileSync(location);
  } catch (thrown) {
    throw unreadableError(location, thrown);
  }
  return decodeText(bytes, location, limit);
}

function requireSize(
  size: number,
  name: string,
  { maxBytes, advice }: SizeLimit,
): void {
  if (size <= maxBytes) return;
  throw new FileError(
    "file-invalid",
    `${escaped(name, 4096)}: expected at most ${maxBytes} bytes (${maxBytes / 1024 / 1024} MiB), got more: ${advice}`,
  );
}

function decodeText(bytes: Buffer, name: string, limit: SizeLimit): string {
  requireSize(bytes.length, name, limit);
  const text = asUtf8(bytes);
  try {
    const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
    return decoder.decode(text);
  } catch {
    throw new FileError(
      "file-invalid",
      `${escaped(name, 4096)}: expected UTF-8 text: ${whyNotUtf8(text)}`,
    );
  }
}

/**
 * Reads a stream and stops after the first chunk that exceeds `maxBytes`, so that the caller can
 * detect oversized input.
 * @param name the stream's name in error messages
 * @throws FileError file-unreadable
 */
export async function readStreamBytes(
  stream: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  maxBytes: number,
  name: string,
): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  try {
    for await (const chunk of stream) {
      chunks.push(chunk);
      bytes += chunk.length;
      if (bytes > maxBytes) break;
    }
  } catch (thrown) {
    throw unreadableError(name, thrown);
  }
  return Buffer.concat(chunks);
}

export function unreadableError(location: string, thrown: unknown): FileError {
  const reason =
    errnoOf(thrown) === "EISDIR"
      ? "expected a file, got a directory"
      : escaped(errorText(thrown), 4096);
  return new FileError(
    "file-unreadable",
    `cannot read ${quoted(location, 4096)}: ${reason}`,
    { cause: thrown },
  );
}
