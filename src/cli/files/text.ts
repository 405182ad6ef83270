import { createReadStream, readFileSync, statSync } from "node:fs";
import { readdir, stat } from "node:fs/promises";
import { extname, join } from "node:path";

import { errnoOf, errorText, escaped, quoted } from "../../common/errors.js";
import { asUtf8, whyNotUtf8 } from "../../util/formats/utf8.js";
import { FileError } from "./error.js";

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
 * Returns the path itself, or a directory's `.yaml` and `.yml` files in name order. Subdirectories
 * are skipped.
 * @throws FileError file-unreadable, file-invalid if a directory has no such file
 */
export async function yamlFiles(location: string): Promise<string[]> {
  return await filesAt(location, YAML, false);
}

const YAML = [".yaml", ".yml"];

async function filesAt(
  location: string,
  extensions: readonly string[],
  isRecursive: boolean,
  isExcluded?: (path: string) => boolean,
): Promise<string[]> {
  const files = await listAt(location, extensions, isRecursive, isExcluded);
  if (files.length > 0) return files;
  throw new FileError(
    "file-invalid",
    `${escaped(location, 4096)}: expected ${extensions.join(" or ")} files in this directory, got none`,
  );
}

async function listAt(
  location: string,
  extensions: readonly string[],
  isRecursive: boolean,
  isExcluded?: (path: string) => boolean,
): Promise<string[]> {
  const read = async () =>
    (await stat(location)).isDirectory()
      ? (await filesIn(location, extensions, isRecursive, isExcluded)).sort()
      : [location];
  return await read().catch((thrown: unknown) => {
    throw unreadableError(location, thrown);
  });
}

/**
 * Like {@link yamlFiles}, but recursive and in path order. Skips `node_modules`, and hidden and
 * symlinked directories, which usually duplicate other files.
 * @throws FileError file-unreadable, file-invalid if there is no such file
 */
export async function yamlFilesBelow(
  location: string,
  isExcluded?: (path: string) => boolean,
): Promise<string[]> {
  return await filesAt(location, YAML, true, isExcluded);
}

/** Like {@link yamlFilesBelow}, for `.json` files. */
export async function jsonFilesBelow(location: string): Promise<string[]> {
  return await filesAt(location, [".json"], true);
}

/** Like {@link yamlFilesBelow}, for `.json` and `.jsonl` recordings. The result may be empty. */
export async function recordingFilesBelow(location: string): Promise<string[]> {
  return await listAt(location, [".json", ".jsonl"], true);
}

/**
 * Reads a recording file as UTF-8 bytes. Its size limit is higher than that of other files.
 * @throws FileError file-unreadable, file-invalid
 */
export async function readRecordingBytes(location: string): Promise<Buffer> {
  const stream = createReadStream(location);
  const bytes = await readStreamBytes(stream, maxRecordingBytes, location);
  if (bytes.length <= maxRecordingBytes) return asUtf8(bytes);
  throw new FileError(
    "file-invalid",
    `${escaped(location, 4096)}: expected at most ${maxRecordingBytes} bytes (1 GiB), got more: write a file for each pod`,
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
  stream: AsyncIterable<Uint8Array>,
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
    return await readStreamText(createReadStream(location), location, limit);
  requireSize(size, location, limit);
  // For thousands of small files, asynchronous calls take several times as long.
  return readRegularFile(location, limit);
}

/** Returns null for a pipe, which can be read only once, and for a file that cannot be found. */
export function regularFileSize(location: string): number | null {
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
  stream: AsyncIterable<Uint8Array>,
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

/**
 * Refuses a second `-` argument, because stdin can be read only once.
 * @throws FileError file-invalid
 */
export function refuseSecondStdin(locations: readonly string[]): void {
  if (locations.filter((location) => location === "-").length < 2) return;
  throw new FileError("file-invalid", "stdin (-) can be read only once");
}

async function filesIn(
  dir: string,
  extensions: readonly string[],
  isRecursive: boolean,
  isExcluded?: (path: string) => boolean,
): Promise<string[]> {
  const files: string[] = [];
  for (const entry of await readdir(dir, { withFileTypes: true })) {
    const { name } = entry;
    const path = join(dir, name);
    if (!entry.isDirectory()) {
      if (extensions.includes(extname(name)) && !isExcluded?.(path))
        files.push(path);
    } else if (
      isRecursive &&
      !name.startsWith(".") &&
      name !== "node_modules" &&
      !isExcluded?.(`${path}/`)
    ) {
      const below = await filesIn(path, extensions, isRecursive, isExcluded);
      for (const file of below) files.push(file);
    }
  }
  return files;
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
