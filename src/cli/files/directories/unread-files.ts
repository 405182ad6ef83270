/** Finds the files of an input directory that a command skips, although they look like input. */
import { readdir, stat } from "node:fs/promises";
import { join } from "node:path";

import { type IsExcluded, isIgnoredName, realPathOf } from "./list-files.js";

const DATA_FILE =
  /\.(?:ya?ml|json|jsonl|ndjson|pb|binpb|txtpb|textproto)(?:\.(?:gz|txt))?$/iu;

/**
 * Returns the data files below the directory `location` that are not in `read`. Hidden files
 * and `node_modules` do not count.
 */
export async function findUnreadFiles(
  location: string,
  read: readonly string[],
  isExcluded: IsExcluded,
): Promise<string[]> {
  const listed = new Set(read);
  const others: string[] = [];
  for await (const file of dataFilesBelow(location, new Set(), isExcluded))
    if (!listed.has(file)) others.push(file);
  if (others.length === 0) return [];

  const realPaths = new Set(await Promise.all(read.map(realPathOf)));
  const unread: string[] = [];
  for (const file of others)
    if (!realPaths.has(await realPathOf(file))) unread.push(file);
  return unread.sort();
}

/** @param visited the real paths of the directories so far, because links can form a cycle */
async function* dataFilesBelow(
  directory: string,
  visited: Set<string>,
  isExcluded: IsExcluded,
): AsyncGenerator<string> {
  const stats = await stat(directory).catch(() => null);
  const realPath = await realPathOf(directory);
  if (!stats?.isDirectory() || visited.has(realPath)) return;
  visited.add(realPath);
  const entries = await readdir(directory, { withFileTypes: true }).catch(
    () => null,
  );
  // A directory that cannot be listed may hold anything.
  if (entries === null) yield directory;
  for (const entry of entries ?? []) {
    const { name } = entry;
    if (isIgnoredName(name)) continue;
    const path = join(directory, name);
    if (isExcluded(entry.isFile() ? path : `${path}/`)) continue;
    if (!entry.isDirectory() && DATA_FILE.test(name)) yield path;
    else if (!entry.isFile()) yield* dataFilesBelow(path, visited, isExcluded);
  }
}
