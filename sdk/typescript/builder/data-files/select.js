/** Decides which files and folders a module includes: those that its source names, and those that its entry lists. */
import { existsSync, realpathSync } from "node:fs";
import path from "node:path";

import { filesIn, isOwnFile, packageOf, shortPath } from "../project.js";
import { readEntryExport } from "../syntax.js";
import { findReferences } from "./references.js";

/** @import { Reference } from "./references.js" */

const LEFTOVER = /^(?:\.DS_Store|Thumbs\.db|\.[_#].*|\..*\.sw[op]|.*~)$/;
const EXAMPLE = 'export const files = ["templates"];';

/**
 * @param {string} entry
 * @param {import("./locations.js").Section[]} sections
 * @returns {Reference[]} their targets exist
 * @throws {Error} if the entry's list is invalid
 */
export function selectDataFiles(entry, sections) {
  const listed = listedPaths(entry);
  const references = findReferences(
    sections.filter(({ file }) => file && isOwnFile(file)),
  ).filter(({ source, target }) => target !== path.resolve(source));
  const selected = [
    ...(listed ?? []).map((each) => listedReference(entry, each)),
    // A source file does not name the folders that it is in.
    ...references.filter(
      ({ source, target }) =>
        existsSync(target) &&
        !contains(target, source) &&
        !containsProject(target),
    ),
  ].map((each) => ({ target: each.target, ...matchingFiles(each) }));

  const complete = selected.filter(({ isComplete }) => isComplete);
  const notes = new Set();
  for (const { source, target } of references) {
    if (complete.some((each) => contains(each.target, target))) continue;
    const relative = path.relative("", target) || ".";
    if (!existsSync(target))
      notes.add(
        `${shortPath(source)} names ${relative}, which does not exist, so reading it fails the call. A path is relative to the source file, not to the compiled one.`,
      );
    else if (listed === undefined)
      notes.add(
        `${shortPath(source)}: the build cannot tell which files the code reads in ${relative}/. List them in ${entry}, as in: ${EXAMPLE}`,
      );
  }
  for (const note of notes) console.warn(`note: ${note}`);
  return selected.flatMap(({ included }) => included);
}

/**
 * Includes only the files that a reference can mean, if its folder has others too.
 *
 * @param {Reference} reference
 * @returns {{ included: Reference[], isComplete: boolean }} incomplete if the pattern may have missed a file
 */
function matchingFiles({ source, target, prefix = "", suffix = "" }) {
  const files =
    prefix || suffix
      ? filesIn(target, { recursive: true }).filter((file) => !isLeftover(file))
      : [];
  const matches = files.filter((file) => {
    const name = path.relative(target, file);
    // The suffix may be the name of a folder.
    return name.startsWith(prefix) && `${name}/`.includes(`${suffix}/`);
  });
  if (matches.length === files.length)
    return { included: [{ source, target }], isComplete: true };
  // The search does not follow symbolic links.
  const hasLinkedFolder = files.some((file) => existsSync(`${file}/.`));
  return {
    included: matches.map((file) => ({ source, target: file })),
    isComplete: matches.length > 0 && !hasLinkedFolder,
  };
}

/**
 * @param {string} file
 * @returns {boolean} whether a file manager or an editor has left it
 */
export function isLeftover(file) {
  return LEFTOVER.test(path.basename(file));
}

/**
 * @param {string} folder it exists, and may be a symbolic link
 * @returns {boolean}
 */
export function containsProject(folder) {
  return contains(realpathSync(folder), ".");
}

/**
 * @param {string} folder
 * @param {string} file
 * @returns {boolean} also true for the folder itself
 */
function contains(folder, file) {
  return path.relative(folder, file).split(path.sep)[0] !== "..";
}

/**
 * @param {string} entry
 * @returns {string[] | undefined} its `files` export
 */
function listedPaths(entry) {
  const files = readEntryExport(entry, "files");
  if (files === undefined) return undefined;
  /** @type {unknown[] | undefined} */
  const paths = files.elements?.map((/** @type {any} */ each) => each?.value);
  if (paths?.every((each) => typeof each === "string")) return paths;
  throw new Error(
    `${entry}: files: expected a list of literal strings, as in: ${EXAMPLE}`,
  );
}

/**
 * @param {string} entry
 * @param {string} listed
 * @returns {Reference}
 */
function listedReference(entry, listed) {
  const target = path.resolve(path.dirname(entry), listed);
  if (path.isAbsolute(listed) || !existsSync(target))
    throw new Error(
      `${entry}: files: expected the relative path of an existing file or folder, got ${JSON.stringify(listed)}`,
    );
  // A package sees the real path of its files, and pnpm installs links.
  const isInPackage = packageOf(listed) !== undefined;
  return { source: entry, target: isInPackage ? realpathSync(target) : target };
}
