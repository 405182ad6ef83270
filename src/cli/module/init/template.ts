import { readdir, readFile, stat } from "node:fs/promises";
import { join, relative } from "node:path";
import { fileURLToPath } from "node:url";

import { packageRoot } from "../../../util/package-root.js";

/** A file that `module init` writes. */
export interface NewFile {
  /** Below the module's folder. */
  readonly path: string;
  readonly text: string;
  readonly mode: number;
}

/** What the module is called in the templates, in texts and in file names. */
const TEMPLATE_NAME = "greeter";

/** The files of `examples/<language>`, for a module of another name. */
export async function readTemplate(
  language: string,
  name: string,
): Promise<NewFile[]> {
  const root = fileURLToPath(new URL(`dist/init/${language}/`, packageRoot));
  const entries = await readdir(root, { recursive: true, withFileTypes: true });
  return await Promise.all(
    entries
      .filter((entry) => entry.isFile())
      .map(async (entry) => {
        const file = join(entry.parentPath, entry.name);
        const path = relative(root, file).replaceAll(TEMPLATE_NAME, name);
        const text = await readFile(file, "utf8");
        return {
          // Packages of npm have none with a dot.
          path: path.replace(/(^|\/)(?=(?:gitignore|npmrc)$)/u, "$1."),
          text: text.replaceAll(TEMPLATE_NAME, name),
          mode: (await stat(file)).mode & 0o777,
        };
      }),
  );
}
