/** An export has no history, so `--replace` saves its old steps in a file that kubectl can apply. */
import { readdir, stat } from "node:fs/promises";
import { basename, dirname } from "node:path";

import type { OutputContent } from "../../files/output-file.js";
import { withoutServerFields } from "../../pin/exports.js";
import type { TextFile } from "../../pin/text-file.js";

/** The name does not end in `.yaml` or `.json`, so `kubectl apply` of the directory skips the file. */
const INFIX = ".before-";

/**
 * Returns null unless the file is an export, or was one before another function was replaced in it.
 * @throws FileError file-invalid
 */
export async function rollbackFileOf(
  { name, text }: TextFile,
  replacedFunction: string,
): Promise<OutputContent | null> {
  const applicable = withoutServerFields(name, text);
  if (applicable === text && !(await hasRollbackFile(name))) return null;
  const suffix = replacedFunction.replaceAll(/[^\w-]+/gu, "-").slice(0, 100);
  return {
    file: {
      path: name + INFIX + suffix,
      flag: "the rollback file",
      replaces: true,
      advice: "",
    },
    chunks: [Buffer.from(applicable)],
    mode: (await stat(name)).mode & 0o777,
  };
}

async function hasRollbackFile(name: string): Promise<boolean> {
  const siblings = await readdir(dirname(name)).catch(() => []);
  return siblings.some((sibling) => sibling.startsWith(basename(name) + INFIX));
}
