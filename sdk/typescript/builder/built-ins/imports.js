/**
 * Decides which imports get a Node.js built-in module: only those that would otherwise fail the build. So a package
 * keeps its browser version and its polyfills, and one that catches a failed import keeps its fallback.
 */
import { isBuiltin } from "node:module";

import * as esbuild from "esbuild";

import { missingImports } from "../checks/optional-imports.js";
import { featureOfImport } from "../missing-apis.js";
import { hasFallback, isOwnFile, packageOf } from "../project.js";
import { isSupported, moduleOf } from "./plugin.js";

/** @import { Import } from "./plugin.js" */
/**
 * @typedef {object} Attempt
 * @property {esbuild.Message[]} errors
 * @property {esbuild.Message[]} warnings
 * @property {esbuild.Metafile | undefined} [metafile] missing after an error
 */

/**
 * @param {(provided: Import[]) => esbuild.BuildOptions} optionsFor
 * @returns {Promise<Attempt & { provided: Import[] }>}
 */
export async function buildWithBuiltIns(optionsFor) {
  /** @type {Map<string, Import>} */
  const imports = new Map();
  for (;;) {
    const provided = [...imports.values()];
    const attempt = await attemptBuild(optionsFor(provided));
    for (const each of failingImports(attempt).filter(mayBeProvided))
      imports.set(`${each.name} ${each.file}`, each);
    if (imports.size === provided.length) return { ...attempt, provided };
  }
}

/**
 * @param {esbuild.Message} message
 * @returns {string} empty for another kind of message
 */
export function unresolvedImport({ text }) {
  return /^Could not resolve "(.*)"$/.exec(text)?.[1] ?? "";
}

/**
 * @param {Import[]} provided
 * @returns {void}
 */
export function noteUnsupportedImports(provided) {
  /** @type {Map<string | undefined, Set<string>>} */
  const modulesByPackage = new Map();
  for (const { file, name } of provided) {
    if (isSupported(name)) continue;
    const modules = modulesByPackage.get(packageOf(file)) ?? new Set();
    modulesByPackage.set(packageOf(file), modules.add(moduleOf(name)));
  }
  for (const [dependency, modules] of modulesByPackage)
    console.warn(
      `note: ${dependency} imports unsupported built-in modules, and a call that uses one fails: ${[...modules].join(", ")}`,
    );
}

/**
 * Any dependency may install a polyfill, which Node.js would ignore.
 *
 * @param {esbuild.Metafile} metafile
 * @returns {void}
 */
export function warnAboutPolyfills({ inputs }) {
  for (const [file, { imports }] of Object.entries(inputs))
    for (const { original: name = "", path: resolved } of imports)
      if (isOwnFile(file) && isSupported(name) && packageOf(resolved) === name)
        console.warn(
          `warning: ${file}: "${name}" resolves to an npm package, whose results can differ from those of Node.js: import "node:${name}"`,
        );
}

/**
 * @param {esbuild.BuildOptions} options
 * @returns {Promise<Attempt>}
 */
async function attemptBuild(options) {
  try {
    return await esbuild.build(options);
  } catch (failure) {
    const { errors, warnings } = Object(failure);
    if (errors === undefined) throw failure;
    return { errors, warnings };
  }
}

/**
 * @param {Attempt} attempt
 * @returns {Import[]} those that esbuild or `checkOptionalImports` refuses
 */
function failingImports({ errors, metafile }) {
  if (metafile === undefined)
    return errors.map((error) => ({
      file: error.location?.file ?? "",
      name: unresolvedImport(error),
    }));
  return missingImports(metafile).filter(
    ({ file, name }) => isOwnFile(file) && !hasFallback(featureOfImport(name)),
  );
}

/**
 * @param {Import} failing
 * @returns {boolean}
 */
function mayBeProvided({ file, name }) {
  if (isSupported(name)) return true;
  if (!isBuiltin(name) || isOwnFile(file)) return false;
  // A Kubernetes client can never work, and the build's error has the remedy.
  return featureOfImport(packageOf(file) ?? "") !== "kubernetes";
}
