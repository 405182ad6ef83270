/**
 * Checks the imports that the bundle lacks. esbuild ignores an unresolved import whose error is caught, and a
 * `browser` field can replace a built-in module with an empty object.
 */
import { isBuiltin } from "node:module";

import { featureOfImport, remedyForImport } from "../missing-apis.js";
import {
  fallbackHint,
  hasFallback,
  isOwnFile,
  lineAt,
  packageOf,
  readCode,
  shortPath,
} from "../project.js";

/** @import { Import } from "../built-ins/plugin.js" */

const DISABLED = "(disabled):";

/**
 * Libraries use such imports to detect Node.js. In the function's own code, they only postpone the failure.
 *
 * @param {import("esbuild").Metafile} metafile
 * @returns {Import[]} those whose failure is not a denial
 * @throws {Error} with a line for each built-in module that the project imports without a fallback
 */
export function checkOptionalImports(metafile) {
  const imports = missingImports(metafile);
  const problems = [];
  for (const { file, name } of imports) {
    const feature = featureOfImport(name);
    if (!isBuiltin(name) || hasFallback(feature)) continue;
    if (isOwnFile(file))
      problems.push(
        `${locate(file, name)}: ${unsupportedBuiltin(name)}. ${fallbackHint(feature)}`,
      );
    else
      console.warn(
        `note: ${locate(file, name)}: ${packageOf(file)} uses "${name}" in Node.js, and continues without it in a module`,
      );
  }
  if (problems.length > 0) throw new Error(problems.join("\n"));
  return imports
    .filter(({ file, name }) => !isOwnFile(file) || isMissingPackage(name))
    .map(({ file, name }) => ({ file: shortPath(file), name }));
}

/**
 * @param {string} name
 * @returns {string}
 */
export function unsupportedBuiltin(name) {
  return `unsupported import "${name}": a module lacks this Node.js built-in module; ${remedyForImport(name)}`;
}

/**
 * @param {import("esbuild").Metafile} metafile
 * @returns {Import[]}
 */
export function missingImports({ inputs }) {
  return Object.entries(inputs).flatMap(([file, { imports }]) => {
    const names = imports
      // An import statement is external only if it is unused, or if the runtime provides it.
      .filter(({ external, kind, path }) =>
        external ? kind !== "import-statement" : path.startsWith(DISABLED),
      )
      .map(({ path }) => path.replace(DISABLED, ""));
    return [...new Set(names)].map((name) => ({ file, name }));
  });
}

/**
 * A package that is not installed is missing in the container too, but a file may be mounted there.
 *
 * @param {string} name
 * @returns {boolean}
 */
function isMissingPackage(name) {
  return !isBuiltin(name) && featureOfImport(name) === "apis";
}

/**
 * @param {string} file
 * @param {string} name of a built-in module
 * @returns {string} the file, and the line of the import if it can be found
 */
function locate(file, name) {
  const code = readCode(file);
  const index = code.search(`["'\`]${name}["'\`]`);
  return shortPath(file) + (index === -1 ? "" : `:${lineAt(code, index)}`);
}
