/** The rules by which every command reads the files of a directory. */
import { relative, resolve } from "node:path";

import { Option } from "commander";
import ignore from "ignore";

import { append } from "../../common/options.js";
import type { Print } from "../../common/exit-code.js";
import { FileError } from "../error.js";
import { createSkipCounter, type SkipCounter } from "./skipped.js";
import { type IsExcluded, listFiles } from "./list-files.js";
import { fileLabel } from "../stdin.js";
import { findUnreadFiles } from "./unread-files.js";
import { isRequestOrSchema, type Wanted } from "./wanted.js";

/** How a command searches directories. */
export interface Search {
  /** The patterns of `--exclude`. */
  readonly exclude?: readonly string[];
  /** The paths that the command's other arguments name. */
  readonly others?: readonly string[];
  /** Receives the list of skipped files. */
  readonly note?: Print;
  /** Receives each file that may hold a wanted object, and gave none. By default, it is listed as skipped. */
  readonly onUnread?: (file: string, reason: string) => void;
}

export function excludeOption(): Option {
  return new Option(
    "--exclude <pattern>",
    "skip matching paths when searching a directory, in .gitignore syntax; repeatable",
  ).argParser(append);
}

/** Matches patterns relative to the searched directory or the working directory, or as absolute paths. */
export function excluder(dir: string, patterns: readonly string[]): IsExcluded {
  // Only patterns need the working directory, which may not exist.
  if (patterns.length === 0) return () => false;
  const rules = ignore({ ignoreCase: false }).add(
    patterns.map((pattern) =>
      pattern.replace(`${resolve(dir)}/`, "/").replace(/^\.\//u, "/"),
    ),
  );
  return (path) =>
    [dir, "."]
      .map((base) => relative(base, path) + (path.endsWith("/") ? "/" : ""))
      .some((name) => ignore.isPathValid(name) && rules.ignores(name));
}

/**
 * Reads files, and the files below directories, one at a time. Reports those that it skips.
 * @param read gets whether the file was found in a directory
 * @throws FileError
 */
export async function readInputs<T>(
  locations: readonly string[],
  wanted: Wanted,
  search: Search,
  read: (file: string, isInDirectory: boolean) => Promise<T[]>,
): Promise<T[]> {
  const skipped = createSkipCounter();
  const contents: T[][] = [];
  try {
    for (const location of locations)
      for (const file of await inputFilesAt(location, wanted, search, skipped))
        contents.push(
          await readUnlessUnrelated(file, location, wanted, skipped, () =>
            read(file, file !== location),
          ),
        );
    await reportUnread(locations, wanted, search, skipped);
    return contents.flat();
  } finally {
    if (skipped.text() !== "") search.note?.(`skipped: ${skipped.text()}`);
  }
}

/**
 * Returns the path itself, or the files below a directory that `--exclude` does not match.
 * @throws FileError, also if a directory has no such file
 */
export async function inputFilesAt(
  location: string,
  { extensions, isFlat }: Wanted,
  { exclude = [] }: Search,
  skipped: SkipCounter,
): Promise<string[]> {
  const matches = excluder(location, exclude);
  const files = await listFiles(location, extensions, (path) => {
    const isExcluded = matches(path);
    if (isExcluded) skipped.path("paths that --exclude matches", path);
    return isExcluded || (isFlat === true && path.endsWith("/"));
  });
  if (files.length > 0) return files;
  throw new FileError(
    "file-invalid",
    `${fileLabel(location)}: expected ${extensions.join(" or ")} files in this directory, got none`,
  );
}

/**
 * Reads a file of {@link inputFilesAt}. A file in a directory that cannot hold a wanted object is
 * skipped if it is invalid, such as a template, or slow to parse, such as a provider's CRDs. A file
 * that the user named is never skipped.
 * @throws FileError
 */
export async function readUnlessUnrelated<T>(
  file: string,
  location: string,
  wanted: Wanted,
  skipped: SkipCounter,
  read: () => Promise<T[]>,
): Promise<T[]> {
  if (file === location) return await read();
  try {
    if (!(await wanted.isBulk?.(file).catch(() => false))) return await read();
  } catch (thrown) {
    const isInvalid =
      thrown instanceof FileError && thrown.code === "file-invalid";
    if (!isInvalid || (await wanted.mayHold(file))) throw thrown;
  }
  skipped.path(`files that cannot hold ${wanted.label}`, file);
  return [];
}

/** Reports the files that may hold a wanted object, but have another extension or are in a linked directory. */
export async function reportUnread(
  locations: readonly string[],
  wanted: Wanted,
  { exclude = [], onUnread, others = [] }: Search,
  skipped: SkipCounter,
): Promise<void> {
  const { extensions, isFlat = false } = wanted;
  // With `-o dir -e dir/required`, the second option reads the subdirectory.
  const named = new Set(isFlat ? others.map((path) => resolve(path)) : []);
  const excluderOf = (location: string): IsExcluded => {
    const matches = excluder(location, exclude);
    return (path) => named.has(resolve(path)) || matches(path);
  };
  const listings = await Promise.all(
    locations.map((location) =>
      // The reader reports a path that cannot be listed.
      inputFilesAt(location, wanted, { exclude }, createSkipCounter()).catch(
        () => [],
      ),
    ),
  );
  const read = [...others, ...listings.flat()];
  const where = isFlat
    ? "directly in a directory"
    : "outside linked directories";
  const rule = `only ${extensions.join(" and ")} files ${where} are read`;
  for (const location of locations)
    for (const file of await findUnreadFiles(
      location,
      read,
      excluderOf(location),
    )) {
      if (!(await isWorthNaming(file, wanted).catch(() => true))) continue;
      if (onUnread)
        onUnread(file, `was not read: ${rule}, so pass its own path`);
      else skipped.path(`files to pass by name, because ${rule}`, file);
    }
}

/** Reports the skipped files of the directories that {@link readInputs} does not read. */
export async function noteSkipped(
  locations: readonly string[],
  wanted: Wanted,
  search: Search,
): Promise<void> {
  const skipped = createSkipCounter();
  // The reader reports errors, and may accept an empty directory.
  for (const location of locations)
    await inputFilesAt(location, wanted, search, skipped).catch(() => []);
  await reportUnread(locations, wanted, search, skipped);
  if (skipped.text() !== "") search.note?.(`skipped: ${skipped.text()}`);
}

async function isWorthNaming(file: string, wanted: Wanted): Promise<boolean> {
  const wantsManifests = wanted.extensions.includes(".yaml");
  if (wantsManifests && isRequestOrSchema(file)) return false;
  return await wanted.mayHold(file);
}
