import type { Stats } from "node:fs";
import { lstat, realpath, stat } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";

import { errnoOf, errorText, escaped, quoted } from "../../common/errors.js";
import {
  createTemporaryFile,
  type TemporaryFile,
} from "../../util/atomic-file.js";
import { FileError } from "./error.js";

/** A file that is to be written. */
export interface OutputFile {
  readonly path: string;
  /** The flag that names it, for messages. */
  readonly flag: string;
  /** Whether it may take the place of another. */
  readonly replaces: boolean;
  /** What else could be done where it may not, such as `--force replaces it`. */
  readonly advice: string;
}

/** What a file is to hold. */
export interface OutputContent {
  readonly file: OutputFile;
  readonly chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>;
  /** Its permissions; by default those of any new file. */
  readonly mode?: number;
}

const MAX_SHOWN_CHARS = 1_000;
/** The mode of any new file, before the umask. */
const DEFAULT_MODE = 0o666;

/**
 * Looks whether a file could be written, and leaves nothing: its directory is there and can be written
 * to, and nothing is in its place that it may not replace.
 * @throws FileError file-unreadable, file-invalid
 */
export async function requireWritable(file: OutputFile): Promise<void> {
  const { path } = file;
  if (path === "" || path.endsWith("/"))
    throw new FileError(
      "file-invalid",
      `${file.flag}: expected the path of a file, got ${quoted(path, MAX_SHOWN_CHARS)}`,
    );
  await requireDirectory(file);
  const there = await lookAt(file);
  if (there === null) return;
  // A device would be replaced, too.
  if (!there.isFile() && !there.isSymbolicLink())
    throw new FileError(
      "file-invalid",
      `${nameOf(file)}: expected a file or nothing in that place, got ${there.isDirectory() ? "a directory" : "something else"}`,
    );
  if (!file.replaces) throw isThere(file);
}

/**
 * Whether writing to one would replace the other. What the last name of a path is a link to does not
 * matter: the link itself would be replaced.
 */
export async function isSameOutputFile(a: string, b: string): Promise<boolean> {
  return (await placeOf(a)) === (await placeOf(b));
}

/**
 * Writes files, each whole or not at all: all of them are complete beside their places before the
 * first one gets its name. So only what somebody else does in between can keep a later one out.
 * @param onWritten is told of each that has its name
 * @param beforeNaming the last look: when it throws, everything stays as it was
 * @throws FileError file-unreadable, file-invalid when one is there and may not be replaced; what the
 * chunks throw
 */
export async function writeOutputFiles(
  contents: readonly OutputContent[],
  onWritten: (path: string, sizeBytes: number) => void,
  beforeNaming: () => Promise<void> = () => Promise.resolve(),
): Promise<void> {
  const staged: StagedFile[] = [];
  try {
    for (const content of contents) staged.push(await stage(content));
    await beforeNaming();
    for (const each of staged) {
      await giveName(each);
      onWritten(each.file.path, each.sizeBytes);
    }
  } finally {
    for (const { temporary } of staged) await temporary.discard();
  }
}

/** A file that is complete but for its name. */
interface StagedFile {
  readonly file: OutputFile;
  readonly temporary: TemporaryFile;
  readonly sizeBytes: number;
}

/** Leaves nothing when it fails. */
async function stage({
  chunks,
  file,
  mode,
}: OutputContent): Promise<StagedFile> {
  const fail = (thrown: unknown): never => {
    throw unwritable(file, thrown);
  };
  const temporary = await createTemporaryFile(dirname(file.path), {
    mode: DEFAULT_MODE,
    exclusive: !file.replaces,
  }).catch(fail);
  let sizeBytes = 0;
  try {
    for await (const chunk of chunks) {
      await temporary.append(chunk).catch(fail);
      sizeBytes += chunk.length;
    }
    if (mode !== undefined) await temporary.chmod(mode).catch(fail);
    await temporary.finish().catch(fail);
  } catch (thrown) {
    await temporary.discard();
    throw thrown;
  }
  return { file, temporary, sizeBytes };
}

async function giveName({ file, temporary }: StagedFile): Promise<void> {
  await temporary.publish(file.path).catch((thrown: unknown) => {
    throw errnoOf(thrown) === "EEXIST"
      ? isThere(file)
      : unwritable(file, thrown);
  });
}

async function requireDirectory(file: OutputFile): Promise<void> {
  const dir = dirname(file.path);
  const shown = quoted(dir, MAX_SHOWN_CHARS);
  const refuse = (problem: string, cause?: unknown) =>
    new FileError(
      "file-unreadable",
      `${nameOf(file)}: expected a directory to write to, ${problem}`,
      { cause },
    );
  try {
    const found = await stat(dir);
    if (!found.isDirectory()) throw refuse(`${shown} is none`);
    // Only trying tells: a mount may be read-only, a quota used up.
    await (await createTemporaryFile(dir)).discard();
  } catch (thrown) {
    if (thrown instanceof FileError) throw thrown;
    const code = errnoOf(thrown);
    throw code === "ENOENT" || code === "ENOTDIR"
      ? refuse(`there is no ${shown}`, thrown)
      : refuse(`${shown} cannot be written to (${code})`, thrown);
  }
}

/** What has the place of a file, a link as it is; null = nothing. */
async function lookAt(file: OutputFile): Promise<Stats | null> {
  try {
    return await lstat(file.path);
  } catch (thrown) {
    if (errnoOf(thrown) === "ENOENT") return null;
    throw unwritable(file, thrown);
  }
}

async function placeOf(file: string): Promise<string> {
  const path = resolve(file);
  // Where no directory is nothing can be written either.
  const dir = await realpath(dirname(path)).catch(() => dirname(path));
  return join(dir, basename(path));
}

function nameOf({ flag, path }: OutputFile): string {
  return `${flag} ${quoted(path, MAX_SHOWN_CHARS)}`;
}

function isThere({ advice, path }: OutputFile): FileError {
  return new FileError(
    "file-invalid",
    `${quoted(path, MAX_SHOWN_CHARS)} is there already: ${advice}`,
  );
}

function unwritable({ flag, path }: OutputFile, thrown: unknown): FileError {
  return new FileError(
    "file-unreadable",
    `${flag}: cannot write ${quoted(path, MAX_SHOWN_CHARS)}: ${escaped(errorText(thrown), 1000)}`,
    { cause: thrown },
  );
}
