import { readdir, realpath, stat } from "node:fs/promises";
import { extname, join } from "node:path";

import { STDIN } from "../stdin.js";
import { unreadableError } from "../text.js";

/** Whether a path is excluded. A directory's path ends with a slash. */
export type IsExcluded = (path: string) => boolean;

/**
 * Returns the path itself, or the files below a directory in path order. Skips `node_modules`, and
 * hidden and symlinked directories, which usually duplicate other files.
 * @throws FileError file-unreadable
 */
export async function listFiles(
  location: string,
  extensions: readonly string[],
  isExcluded?: IsExcluded,
): Promise<string[]> {
  const files: string[] = [];
  async function visit(dir: string): Promise<void> {
    for (const entry of await readdir(dir, { withFileTypes: true })) {
      const { name } = entry;
      const path = join(dir, name);
      if (!entry.isDirectory()) {
        if (extensions.includes(extname(name)) && !isExcluded?.(path))
          files.push(path);
      } else if (!isIgnoredName(name) && !isExcluded?.(`${path}/`)) {
        await visit(path);
      }
    }
  }
  try {
    if (location === STDIN || !(await stat(location)).isDirectory())
      return [location];
    await visit(location);
    return files.sort();
  } catch (thrown) {
    throw unreadableError(location, thrown);
  }
}

export function isIgnoredName(name: string): boolean {
  return name.startsWith(".") || name === "node_modules";
}

/** Resolves symlinks. Returns the name unchanged if it has no real path, as for a pipe. */
export async function realPathOf(name: string): Promise<string> {
  return await realpath(name).catch(() => name);
}
