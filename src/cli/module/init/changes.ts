/** Reads and changes the files of a project, without losing any content. */
import { lstat, mkdir, readFile, rm, stat } from "node:fs/promises";
import { dirname, join } from "node:path";

import { errnoOf, errorText, escaped } from "../../../common/errors.js";
import { writeFileAtomic } from "../../../util/atomic-file.js";
import { FileError } from "../../files/error.js";
import { exists } from "../shared/project-files.js";
import type { NewFile } from "./template.js";

/** The content and permissions of a file. */
export interface Content {
  readonly bytes: Buffer;
  readonly mode: number;
}

/** Adds, replaces or removes one file. null = the file does not exist. */
export interface Change {
  /** Relative to the project. */
  readonly path: string;
  readonly before: Content | null;
  readonly after: Content | null;
}

/** The change that adds a file. */
export function addition({ path, text, mode }: NewFile): Change {
  return { path, before: null, after: { bytes: Buffer.from(text), mode } };
}

/**
 * Reads a project's file. Returns null if it is missing or not a regular file.
 * @throws FileError file-unreadable
 */
export async function readContent(
  folder: string,
  path: string,
): Promise<Content | null> {
  const file = join(folder, path);
  try {
    const stats = await stat(file);
    if (!stats.isFile()) return null;
    return { bytes: await readFile(file), mode: stats.mode & 0o777 };
  } catch (thrown) {
    if (["ENOENT", "ENOTDIR"].includes(errnoOf(thrown))) return null;
    throw new FileError(
      "file-unreadable",
      `cannot read ${escaped(file, 1000)}: ${errorText(thrown)}`,
      { cause: thrown },
    );
  }
}

/**
 * Applies changes in order, each atomically. If one fails, the earlier ones are reverted.
 * @param shown the folder's name in errors
 * @throws FileError
 */
export async function applyChanges(
  changes: readonly Change[],
  folder: string,
  shown: string,
): Promise<void> {
  for (const { path } of changes) await refuseSymbolicLinks(folder, path);
  const applied: Change[] = [];
  try {
    for (const change of changes) {
      await apply(change, folder);
      applied.push(change);
    }
  } catch (thrown) {
    const outcome = await revert(applied, folder).then(
      () => "no file was changed",
      () => "some files were changed, so run the command again",
    );
    throw new FileError(
      "file-unreadable",
      `cannot write to ${shown}: ${errorText(thrown)}; ${outcome}`,
      { cause: thrown },
    );
  }
}

async function apply(
  { path, before, after }: Change,
  folder: string,
): Promise<void> {
  const file = join(folder, path);
  if (after === null) {
    await rm(file);
    return;
  }
  await mkdir(dirname(file), { recursive: true });
  // An exclusive write needs hard links, which some file systems lack.
  if (before === null && (await exists(file)))
    throw new Error(`${escaped(path)} exists and is not a regular file`);
  await writeFileAtomic(file, after.bytes, { mode: after.mode });
}

/** Stops at the first failure, so that a backup is removed only after its file is restored. */
async function revert(
  applied: readonly Change[],
  folder: string,
): Promise<void> {
  for (const { path, before, after } of applied.toReversed())
    await apply({ path, before: after, after: before }, folder);
}

/** A link may lead to files that other projects share, and replacing it would detach this one. */
async function refuseSymbolicLinks(
  folder: string,
  path: string,
): Promise<void> {
  for (let part = path; part !== "."; part = dirname(part)) {
    const file = join(folder, part);
    const stats = await lstat(file).catch(() => null);
    if (stats?.isSymbolicLink())
      throw new FileError(
        "file-invalid",
        `cannot change ${escaped(path)}, because ${escaped(file, 1000)} is a symbolic link: replace the link with a copy, or run the command in the project that it points to`,
      );
  }
}
