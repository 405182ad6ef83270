/** Rewrites esbuild's messages for a function's author. */
import { builtinModules, isBuiltin } from "node:module";

import { unresolvedImport } from "./built-ins/imports.js";
import { unsupportedBuiltin } from "./checks/optional-imports.js";
import { packageOf } from "./project.js";
import { buildInMemory } from "./resolve.js";

/** @import * as esbuild from "esbuild" */

const MAX_SIMILAR_ERRORS = 5;

/**
 * @param {esbuild.Message[]} errors
 * @param {esbuild.BuildOptions} options those of the failed build
 * @returns {Promise<Error>} with one line for each problem
 */
export async function bundleError(errors, options) {
  const chains = await importChains(options);
  const problems = groupSimilar(errors).flatMap((similar) => {
    const lines = similar
      .slice(0, MAX_SIMILAR_ERRORS)
      .map(
        (error) =>
          explain(error) + advice(chains.get(error.location?.file ?? "")),
      );
    const omitted = similar.length - lines.length;
    if (omitted > 0) lines.push(`  and ${omitted} more like this`);
    return lines;
  });
  return new Error(problems.join("\n"));
}

/**
 * @param {esbuild.Message} message
 * @returns {string}
 */
export function explain(message) {
  const { text, location, notes } = message;
  const where = location ? `${location.file}:${location.line}: ` : "";
  if (location?.lineText.includes("\0"))
    return `${location.file} is UTF-16: save it as UTF-8`;
  if (location?.file === "<stdin>" && text.endsWith('for import "run"'))
    return "module.mjs: expected the function as its default export, as in `export default compose`";
  const unresolved = unresolvedImport(message);
  if (isBuiltin(unresolved)) return where + unsupportedBuiltin(unresolved);
  const missing = /^The module "(.*)" was not found/.exec(notes[0]?.text ?? "");
  if (missing)
    return `${where}${text}: its file ${missing[1]} is missing; if it is a workspace package, build it first`;
  const unloadable = /^No loader is configured for \S+ files: (.*)/.exec(text);
  const file = unloadable?.[1] ?? unresolved;
  if (file.endsWith(".node"))
    return `${where}unsupported import "${file}": a module cannot load native addons`;
  if (unloadable)
    return `${where}cannot import ${file}, which is not code or JSON: read it with readFileSync(new URL("…", import.meta.url)); see "Data files" in docs/typescript.md`;
  return where + text;
}

/**
 * Returns the shortest import chain to each file. A failed build has no import graph, so this bundles again without
 * the unsupported imports.
 *
 * @param {esbuild.BuildOptions} options
 * @returns {Promise<Map<string, string[]>>}
 */
async function importChains(options) {
  const external = [...builtinModules, "node:*", "*.node"];
  const result = await buildInMemory({ ...options, external }).catch(
    () => undefined,
  );
  /** @type {Map<string, string[]>} */
  const chains = new Map([["<stdin>", []]]);
  // A Map's iterator also visits the entries that the loop adds.
  for (const [file, chain] of chains)
    for (const { path: imported } of result?.metafile.inputs[file]?.imports ??
      [])
      if (!chains.has(imported)) chains.set(imported, [...chain, imported]);
  return chains;
}

/**
 * @param {string[]} chain the import chain to a file that failed
 * @returns {string} empty for the project's own files
 */
function advice(chain = []) {
  const packages = chain.map(packageOf);
  const dependency = packages.find((name) => name !== undefined);
  if (dependency === undefined) return "";
  const steps = new Set(chain.map((file, index) => packages[index] ?? file));
  const remedy = packages.includes("@kubernetes/client-node")
    ? "A module has no kubeconfig: request resources from Crossplane with Requirements (see docs/migration-recipes.md)."
    : `Replace ${dependency} with a package that runs in a browser.`;
  return `\n  import chain: ${[...steps].join(" -> ")}\n  ${remedy}`;
}

/**
 * @param {esbuild.Message[]} errors
 * @returns {esbuild.Message[][]} grouped by package and by their text without file names
 */
function groupSimilar(errors) {
  /** @type {Map<string, esbuild.Message[]>} */
  const groups = new Map();
  for (const error of errors) {
    // A missing package keeps its name, so that each is reported.
    const text = error.text.replaceAll(/"((?:@[^/"]+\/)?[^/".]*)[^"]*"/g, "$1");
    const key = `${packageOf(error.location?.file ?? "")} ${text}`;
    groups.set(key, [...(groups.get(key) ?? []), error]);
  }
  return [...groups.values()];
}
