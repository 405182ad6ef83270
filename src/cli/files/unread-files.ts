/** Finds the files of an input directory that a command skips, although they look like input. */
import { readdir, realpath, stat } from "node:fs/promises";
import { join } from "node:path";

const DATA_FILE =
  /\.(?:ya?ml|json|jsonl|ndjson|pb|binpb|txtpb|textproto)(?:\.(?:gz|txt))?$/iu;

/**
 * Returns the data files below the directories in `locations` that are not in `read`. Hidden files
 * and `node_modules` do not count.
 */
export async function findUnreadFiles(
  locations: readonly string[],
  read: readonly string[],
): Promise<string[]> {
  const listed = new Set(read);
  const visited = new Set<string>();
  const others: string[] = [];
  for (const location of locations)
    for await (const file of dataFilesBelow(location, visited))
      if (!listed.has(file)) others.push(file);
  if (others.length === 0) return [];

  const realPaths = new Set(await Promise.all(read.map(resolveLinks)));
  const unread: string[] = [];
  for (const file of others)
    if (!realPaths.has(await resolveLinks(file))) unread.push(file);
  return unread.sort();
}

/** @param visited the real paths of the directories so far, because links can form a cycle */
async function* dataFilesBelow(
  directory: string,
  visited: Set<string>,
): AsyncGenerator<string> {
  const stats = await stat(directory).catch(() => null);
  const realPath = await resolveLinks(directory);
  if (!stats?.isDirectory() || visited.has(realPath)) return;
  visited.add(realPath);
  const entries = await readdir(directory, { withFileTypes: true }).catch(
    () => null,
  );
  // A directory that cannot be listed may hold anything.
  if (entries === null) yield directory;
  for (const entry of entries ?? []) {
    const { name } = entry;
    if (name.startsWith(".") || name === "node_modules") continue;
    const path = join(directory, name);
    if (!entry.isDirectory() && DATA_FILE.test(name)) yield path;
    else if (!entry.isFile()) yield* dataFilesBelow(path, visited);
  }
}

/** A pipe has no real path. */
function resolveLinks(path: string): Promise<string> {
  return realpath(path).catch(() => path);
}
