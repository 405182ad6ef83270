import { createReadStream } from "node:fs";
import { readdir, stat } from "node:fs/promises";
import { extname, join } from "node:path";

import { errnoOf, errorText, escaped, quoted } from "../../common/errors.js";
import { asUtf8, whyNotUtf8 } from "../../util/utf8.js";
import { FileError } from "./error.js";

/** Bytes a file may have: ten times what a cluster stores of one object. */
export const maxFileBytes = 16 * 1024 * 1024;
/** The same for what `module recorded` printed; a server keeps a tenth of it. */
const maxRecordingBytes = 1024 * 1024 * 1024;

/**
 * The files that a location stands for: itself, or the `.yaml` and `.yml` files of a directory in
 * order of name, directories inside it left out.
 * @throws FileError file-unreadable, file-invalid when a directory has none
 */
export async function yamlFiles(location: string): Promise<string[]> {
  return await filesAt(location, YAML, false);
}

const YAML = [".yaml", ".yml"];

async function filesAt(
  location: string,
  extensions: readonly string[],
  isDeep: boolean,
): Promise<string[]> {
  const files = await listAt(location, extensions, isDeep);
  if (files.length > 0) return files;
  throw new FileError(
    "file-invalid",
    `${escaped(location, 4096)}: expected ${extensions.join(" or ")} files in this directory, got none`,
  );
}

async function listAt(
  location: string,
  extensions: readonly string[],
  isDeep: boolean,
): Promise<string[]> {
  const read = async () =>
    (await stat(location)).isDirectory()
      ? (await filesIn(location, extensions, isDeep)).sort()
      : [location];
  return await read().catch((thrown: unknown) => {
    throw unreadable(location, thrown);
  });
}

/**
 * The same with the files of the directories inside it, in order of path. Left out are directories that
 * begin with a dot or are a symbolic link, for they hold what is elsewhere too, and `node_modules`.
 * @throws FileError file-unreadable, file-invalid when there are none
 */
export async function yamlFilesBelow(location: string): Promise<string[]> {
  return await filesAt(location, YAML, true);
}

/** The same for `.json` files. */
export async function jsonFilesBelow(location: string): Promise<string[]> {
  return await filesAt(location, [".json"], true);
}

/** The same for files of recorded requests, `.json` and `.jsonl`, of which there may be none yet. */
export async function recordingFilesBelow(location: string): Promise<string[]> {
  return await listAt(location, [".json", ".jsonl"], true);
}

/**
 * The bytes of a text in UTF-8 whose file may be longer than others: that of many recorded requests.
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
 * A file's text, in UTF-8, or in UTF-16 with a byte order mark. The file may be a pipe.
 * @throws FileError file-unreadable, file-invalid
 */
export async function readFileText(location: string): Promise<string> {
  return await readStreamText(createReadStream(location), location);
}

/**
 * The text of a stream, in the encodings of a file.
 * @param name what messages call it
 * @throws FileError file-unreadable, file-invalid
 */
export async function readStreamText(
  stream: AsyncIterable<Uint8Array>,
  name: string,
): Promise<string> {
  const bytes = await readStreamBytes(stream, maxFileBytes, name);
  const invalid = (problem: string) =>
    new FileError("file-invalid", `${escaped(name, 4096)}: ${problem}`);
  if (bytes.length > maxFileBytes) {
    throw invalid(`expected at most ${maxFileBytes} bytes (16 MiB), got more`);
  }
  const text = asUtf8(bytes);
  try {
    const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
    return decoder.decode(text);
  } catch {
    throw invalid(`expected UTF-8 text: ${whyNotUtf8(text)}`);
  }
}

/**
 * The bytes of a stream, no further than the chunk with which they become more than `maxBytes`: that is
 * enough to say that it is too long.
 * @param name what messages call it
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
    throw unreadable(name, thrown);
  }
  return Buffer.concat(chunks);
}

/**
 * Refuses a second `-` among the locations a command was given: there would be nothing to read.
 * @throws FileError file-invalid
 */
export function refuseSecondStdin(locations: readonly string[]): void {
  if (locations.filter((location) => location === "-").length < 2) return;
  throw new FileError("file-invalid", "stdin (-) can be read only once");
}

async function filesIn(
  dir: string,
  extensions: readonly string[],
  isDeep: boolean,
): Promise<string[]> {
  const files: string[] = [];
  for (const entry of await readdir(dir, { withFileTypes: true })) {
    const { name } = entry;
    const path = join(dir, name);
    if (!entry.isDirectory()) {
      if (extensions.includes(extname(name))) files.push(path);
    } else if (isDeep && !name.startsWith(".") && name !== "node_modules") {
      files.push(...(await filesIn(path, extensions, isDeep)));
    }
  }
  return files;
}

function unreadable(location: string, thrown: unknown): FileError {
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
