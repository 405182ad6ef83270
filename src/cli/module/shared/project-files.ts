import { lstat } from "node:fs/promises";
import { dirname, join } from "node:path";

import { errnoOf, escaped } from "../../../common/errors.js";
import { unreadableError } from "../../files/text.js";

/** The default name of the manifest file next to a module. */
export const MANIFEST_NAME = "wasmfn.yaml";

/** The longest path that a message quotes in full. */
const MAX_SHOWN_CHARS = 1_000;

/**
 * Only ENOENT means that a file is absent. Other errors are thrown, so that a module never silently
 * loses its manifest.
 */
export async function exists(file: string): Promise<boolean> {
  try {
    await lstat(file);
    return true;
  } catch (thrown) {
    if (errnoOf(thrown) === "ENOENT") return false;
    throw unreadableError(file, thrown);
  }
}

/** Returns the nearest folder that has the file, from the absolute path `folder` upwards, or null. */
export async function findUpwards(
  folder: string,
  name: string,
): Promise<string | null> {
  if (await exists(join(folder, name))) return folder;
  const parent = dirname(folder);
  return parent === folder ? null : await findUpwards(parent, name);
}

/** Escapes a path for a message. */
export function shownPath(path: string): string {
  return escaped(path, MAX_SHOWN_CHARS);
}
