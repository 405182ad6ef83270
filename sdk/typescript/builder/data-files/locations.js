/** Gives the files of a bundle their own `import.meta`, `__dirname` and `__filename`, for a module and for serve.js. */
import path from "node:path";
import { pathToFileURL } from "node:url";

/** @typedef {{ file: string, code: string }} Section the code of one source file in a bundle */

/** For esbuild's `define` option, which leaves alone the variables that a file declares itself. */
export const LOCATION_MARKERS = {
  "import.meta": "wasmfnImportMeta",
  __dirname: "wasmfnCommonJsFile.dirname",
  __filename: "wasmfnCommonJsFile.filename",
};
const MARKER = /\bwasmfn(?:ImportMeta|CommonJsFile)\b/g;
const COMMON_JS_MARKER = /\bwasmfnCommonJsFile\.(\w+)/g;

/**
 * @param {string} bundle esbuild starts each file with a comment that names it
 * @param {import("esbuild").Metafile} metafile
 * @returns {Section[]} the first has esbuild's helpers, and no file
 */
export function sectionsOf(bundle, { inputs }) {
  let section = { file: "", code: "" };
  const sections = [section];
  for (const part of bundle.split(/^(?=\/\/ )/m)) {
    const file = part.slice("// ".length, part.indexOf("\n"));
    // A template literal can have a similar line.
    if (Object.hasOwn(inputs, file)) {
      section = { file, code: "" };
      sections.push(section);
    }
    section.code += part;
  }
  return sections;
}

/**
 * Replaces the markers, and keeps every line and column.
 *
 * @param {Section[]} sections
 * @param {(file: string) => string | undefined} locate returns the absolute path that a file sees, if it has one
 * @returns {string} the bundle
 */
export function withLocations(sections, locate) {
  /** @type {string[]} */
  const functions = [];
  const parts = sections.map(({ file, code }) => {
    if (code.search(MARKER) === -1) return code;
    const filename = locate(file);
    if (filename === undefined)
      return code.replace(COMMON_JS_MARKER, (marker, name) =>
        `__${name}`.padEnd(marker.length),
      );
    const call = `wasmfnFile${functions.length}()`;
    const meta = JSON.stringify(metaOf(filename));
    functions.push(
      `function ${call} { return { ...${meta}, resolve: (name) => wasmfnImportMeta.resolve(name) }; }\n`,
    );
    return code.replace(MARKER, (marker) => call.padEnd(marker.length));
  });
  return [...parts, ...functions].join("");
}

/**
 * @param {string} filename an absolute path
 * @returns {Record<string, string>} the properties of its `import.meta`
 */
export function metaOf(filename) {
  const url = pathToFileURL(filename).href;
  return { dirname: path.dirname(filename), filename, url };
}

/**
 * @param {string} name of an identifier in the bundle
 * @returns {boolean}
 */
export function isMarker(name = "") {
  return name.search(MARKER) === 0;
}
