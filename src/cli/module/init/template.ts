import { readdir, readFile, stat } from "node:fs/promises";
import { join, relative } from "node:path";
import { fileURLToPath } from "node:url";

import { packageRoot } from "../../../util/package-root.js";

/** A file that `module init` writes. */
export interface NewFile {
  /** Relative to the module's folder. */
  readonly path: string;
  readonly text: string;
  readonly mode: number;
}

/** The module name that the templates use in their files. */
const TEMPLATE_NAME = "greeter";

const SCHEMAS = "package/schemas/";
const SCHEMAS_REFERENCE = new RegExp(String.raw`(?:\.\./)+${SCHEMAS}`, "u");
/** The folder in which a project has its copies of the schemas. */
export const PROJECT_SCHEMAS = ".schemas/";

/** Reads the JSON Schemas that a template's YAML files refer to. */
export async function readSchemas(): Promise<NewFile[]> {
  const dir = new URL(SCHEMAS, packageRoot);
  return await Promise.all(
    (await readdir(dir)).map(async (name) => ({
      path: PROJECT_SCHEMAS + name,
      text: await readFile(new URL(name, dir), "utf8"),
      mode: 0o644,
    })),
  );
}

/** Reads a project that scripts/lib/init-files.mjs has assembled, with the module renamed to `name`. */
export async function readTemplate(
  example: string,
  name = TEMPLATE_NAME,
): Promise<NewFile[]> {
  const root = fileURLToPath(new URL(`dist/init/${example}/`, packageRoot));
  const entries = await readdir(root, { recursive: true, withFileTypes: true });
  return await Promise.all(
    entries
      .filter((entry) => entry.isFile())
      .map(async (entry) => {
        const file = join(entry.parentPath, entry.name);
        const path = relative(root, file);
        const text = await readFile(file, "utf8");
        return {
          // npm omits .gitignore and .npmrc from packages, so dotfiles are stored without the dot.
          path: path.replace(
            /(^|\/)(?=(?:gitattributes|gitignore|npmrc|prettierrc)$)/u,
            "$1.",
          ),
          text: text
            .replaceAll(TEMPLATE_NAME, name)
            .replace(SCHEMAS_REFERENCE, PROJECT_SCHEMAS),
          mode: (await stat(file)).mode & 0o777,
        };
      }),
  );
}
