/** Adds the data files to a bundle, for node/fs.js. They keep their positions relative to the source files. */
import { isUtf8 } from "node:buffer";
import { lstatSync, readdirSync, readFileSync, statSync } from "node:fs";
import path from "node:path";

import { moduleOf } from "../built-ins/plugin.js";
import { refuseLocalDataFiles } from "../checks/local-files.js";
import { isOwnFile, noteAffected, shortPath } from "../project.js";
import { withLocations } from "./locations.js";
import { containsProject, isLeftover, selectDataFiles } from "./select.js";

/** @import { Reference } from "./references.js" */
/** @typedef {{ source: string, file: string, names?: string[] }} Entry a file, or a folder with the names in it */

const MAX_ENTRIES = 2000;
const MAX_MIB = 16;

/**
 * @param {string} entry
 * @param {import("./locations.js").Section[]} sections
 * @param {import("../built-ins/plugin.js").Import[]} provided the imports that get a built-in module
 * @returns {{ code: string, contents: import("../origin.js").BuildData["dataFiles"] }} the bundle, and its files
 * @throws {Error} if a file cannot or must not be included
 */
export function embedDataFiles(entry, sections, provided) {
  const readsFiles = provided.some(({ name }) => /^fs\b/.test(moduleOf(name)));
  const entries = readsFiles ? expand(selectDataFiles(entry, sections)) : [];
  const files = entries.filter(({ names }) => names === undefined);
  refuseLocalDataFiles(files);
  const listed = files.map(({ file }) => shortPath(file)).sort();
  noteAffected("the module includes these data files", listed);

  // Other code may use `__dirname` to detect Node.js.
  const located = new Set([
    ...(usesPaths(provided)
      ? sections.map(({ file }) => file).filter(isOwnFile)
      : []),
    ...provided.map(({ file }) => file),
  ]);
  const pathOf = modulePaths([...located, ...entries.map(({ file }) => file)]);
  return {
    code: withLocations(sections, (file) =>
      located.has(file) ? pathOf(file) : undefined,
    ),
    contents: entries.map((each) => [pathOf(each.file), contentOf(each)]),
  };
}

/**
 * @param {import("../built-ins/plugin.js").Import[]} provided
 * @returns {boolean} whether the project's files get `import.meta` and `__dirname`
 */
export function usesPaths(provided) {
  return provided.some(({ name }) => /^(?:fs|path|url)\b/.test(moduleOf(name)));
}

/**
 * @param {Reference[]} references
 * @returns {Entry[]} with everything below the folders, relative to the project
 */
function expand(references) {
  /** @type {Map<string, Entry>} */
  const entries = new Map();
  let bytes = 0;
  const pending = [...references];
  for (const { source, target } of pending) {
    const file = path.relative("", target) || ".";
    if (entries.has(file)) continue;
    try {
      const { size, ...content } = inspect(file);
      entries.set(file, { source, file, ...content });
      bytes += size;
      if (entries.size > MAX_ENTRIES || bytes > MAX_MIB * 2 ** 20)
        throw new Error(
          `a module can have at most ${MAX_ENTRIES} data files and folders, with ${MAX_MIB} MiB in total`,
        );
      for (const name of content.names ?? [])
        pending.push({ source, target: path.join(target, name) });
    } catch (cause) {
      throw new Error(
        `${shortPath(source)}: cannot include ${file}: ${Object(cause).message}`,
        { cause },
      );
    }
  }
  return [...entries.values()];
}

/**
 * @param {string} file
 * @returns {{ size: number, names?: string[] }} a folder's names are in the order of `readdir`, which is sorted
 */
function inspect(file) {
  const stats = statSync(file);
  if (stats.isFile()) return { size: stats.size };
  if (!stats.isDirectory()) throw new Error("expected a file or a folder");
  if (containsProject(file))
    throw new Error(
      "it has the whole project, which may have exports and secrets. Name only the files and subfolders that the function reads.",
    );
  const names = readdirSync(file).filter((name) => !isLeftover(name));
  return { size: 0, names };
}

/**
 * @param {Entry} entry
 * @returns {import("../node/internal/data-files.js").Content}
 */
function contentOf({ file, names }) {
  const isLink = lstatSync(file).isSymbolicLink();
  if (names !== undefined) return { names, isLink };
  const bytes = readFileSync(file);
  const encoding = isUtf8(bytes) ? "utf8" : "base64";
  return {
    encoding,
    text: bytes.toString(encoding),
    size: bytes.length,
    isLink,
  };
}

/**
 * A module's paths must not depend on where the project and its packages are stored.
 *
 * @param {string[]} files relative to the project
 * @returns {(file: string) => string} the absolute path of one of them in the module
 */
function modulePaths(files) {
  /** @param {string} file */
  const portable = (file) => file.replace(/^(?:.*?\/)??(?=node_modules\/)/, "");
  const levelsUp = files.map(
    (file) => portable(file).match(/\.\.\//g)?.length ?? 0,
  );
  const project = "/wasmfn".repeat(Math.max(0, ...new Set(levelsUp)) + 1);
  return (file) => path.join(project, portable(file));
}
