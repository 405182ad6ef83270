import { lstat } from "node:fs/promises";
import { dirname, join } from "node:path";

import { errorText, escaped, quoted } from "../../../common/errors.js";
import { FileError } from "../../files/error.js";

/** The default name of the manifest file next to a module. */
export const MANIFEST_NAME = "wasmfn.yaml";

/** The longest path that a message quotes in full. */
export const MAX_SHOWN_CHARS = 1_000;

/**
 * Only ENOENT means that a file is absent. Other errors are thrown, so that a module never silently
 * loses its manifest.
 */
export async function exists(file: string): Promise<boolean> {
  try {
    await lstat(file);
    return true;
  } catch (thrown) {
    const code = thrown instanceof Error && "code" in thrown && thrown.code;
    if (code === "ENOENT") return false;
    throw new FileError(
      "file-unreadable",
      `cannot read ${quoted(file, MAX_SHOWN_CHARS)}: ${escaped(errorText(thrown), 1000)}`,
      { cause: thrown },
    );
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
