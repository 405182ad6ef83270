import {
  createReadStream,
  existsSync,
  ftruncateSync,
  writeFileSync,
} from "node:fs";
import { open, stat } from "node:fs/promises";
import { join } from "node:path";

import { quoted } from "../../common/errors.js";
import { FileError } from "../files/error.js";
import {
  maxFileBytes,
  readFileText,
  readStreamBytes,
  readStreamText,
} from "../files/text.js";
import {
  createDirectoryOf,
  type OutputContent,
  type OutputFile,
  requireWritable,
  writeOutputFiles,
} from "../files/output-file.js";
import { nameOfFile, STDIN } from "../files/stdin.js";
import { PATCHES_SUFFIX } from "./exports.js";
import { realPathOf } from "../files/directories/list-files.js";

/** A text file that `pin` may rewrite. */
export interface TextFile {
  /** The path as given on the command line. */
  readonly name: string;
  /** The real path, or `-` for stdin, which cannot be rewritten. Writing there keeps a symlink intact. */
  readonly path: string;
  readonly bytes: Buffer;
  readonly text: string;
}

/** @throws FileError file-unreadable, file-invalid */
export async function readTextFile(name: string): Promise<TextFile> {
  const bytes = await readBytes(name);
  // `readBytes` reads past the size limit, so this call detects an oversized file.
  const text = await readStreamText([bytes], name);
  return { name, path: await realPathOf(name), bytes, text };
}

/** @throws FileError file-unreadable, file-invalid */
export async function readStdin(): Promise<TextFile> {
  const name = nameOfFile(STDIN);
  const text = await readFileText(STDIN);
  return { name, path: STDIN, bytes: Buffer.from(text), text };
}

/**
 * Checks that the files and their patches can be written, without changing them.
 * @throws FileError file-unreadable, file-invalid
 */
export async function requireReplaceable(
  files: readonly TextFile[],
  flag: string,
): Promise<void> {
  for (const { name, path } of files) {
    await requireWritable(outputFile(path, flag));
    const patches = name + PATCHES_SUFFIX;
    if (existsSync(patches))
      await requireWritable(outputFile(join(patches, "patch"), flag));
  }
}

/**
 * Rewrites each file, and preserves its encoding and metadata.
 * @param flag the files' label in error messages
 * @param companions backups and patches, which are written first
 * @throws FileError file-invalid if another process has modified a file; no file is changed in that
 * case
 */
export async function replaceTexts(
  changes: readonly { readonly file: TextFile; readonly text: string }[],
  flag: string,
  companions: readonly OutputContent[] = [],
): Promise<void> {
  await requireReplaceable(
    changes.map(({ file }) => file),
    flag,
  );
  const contents = await Promise.all(
    changes.map(async ({ file: { bytes, path }, text }) => {
      const content = encodedLike(bytes, text);
      return {
        file: outputFile(path, flag),
        chunks: [content],
        mode: (await stat(path)).mode & 0o7777,
        overwrite: () => overwrite(path, bytes, content),
      };
    }),
  );
  for (const { file } of companions) await createDirectoryOf(file);
  await writeOutputFiles(
    [...companions, ...contents],
    () => undefined,
    async () => {
      for (const { file } of changes) await requireUnchanged(file);
    },
  );
}

/**
 * Writes into the existing file, because a new one would lose its owner, ACL, extended attributes and
 * hard links. After a crash, the staged copy remains. Returns false if the file is read-only.
 */
async function overwrite(
  path: string,
  original: Buffer,
  content: Buffer,
): Promise<boolean> {
  const handle = await open(path, "r+").catch(() => null);
  if (handle === null) return false;
  try {
    // Synchronous, so that a signal handler cannot exit between the two.
    writeFileSync(handle.fd, content);
    ftruncateSync(handle.fd, content.length);
    await handle.sync();
    return true;
  } catch (thrown) {
    await handle.truncate(original.length);
    await handle.write(original, 0, original.length, 0);
    throw thrown;
  } finally {
    await handle.close();
  }
}

async function requireUnchanged({
  bytes,
  name,
  path,
}: TextFile): Promise<void> {
  if (bytes.equals(await readBytes(path))) return;
  throw new FileError(
    "file-invalid",
    `${quoted(name, 1000)} was modified by another process: no file was written, run the command again`,
  );
}

/** Encodes a text in the encoding that the byte order mark of `bytes` indicates. */
function encodedLike(bytes: Buffer, text: string): Buffer {
  const mark = bytes.toString("hex", 0, 3);
  const marked = `\uFEFF${text}`;
  if (mark === "efbbbf") return Buffer.from(marked);
  if (mark.startsWith("fffe")) return Buffer.from(marked, "utf16le");
  if (mark.startsWith("feff")) return Buffer.from(marked, "utf16le").swap16();
  return Buffer.from(text);
}

async function readBytes(name: string): Promise<Buffer> {
  return await readStreamBytes(createReadStream(name), maxFileBytes, name);
}

function outputFile(path: string, flag: string): OutputFile {
  return { path, flag, replaces: true, advice: "" };
}
