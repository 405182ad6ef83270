/** Reads the project's files for the build's checks. */
import { readdirSync, readFileSync, realpathSync } from "node:fs";
import { createRequire } from "node:module";
import path from "node:path";

/** The adapter's folder as esbuild names it. `function-wasm module build` keeps it in the user's cache. */
const ADAPTER = `${path.relative("", import.meta.dirname)}/`;

const ENCODINGS_BY_BOM = new Map([
  ["fffe", "utf-16le"],
  ["feff", "utf-16be"],
]);

/** @type {string[] | undefined} */
let localPackages;
/** @type {string | undefined} */
let adapterPackages;

/**
 * @param {string} file
 * @returns {boolean} whether the file is the project's, or that of a local package
 */
export function isOwnFile(file) {
  const name = packageOf(file);
  if (name === undefined)
    return !/^wasmfn[/:]|^out\/|<stdin>|^\(disabled\):/.test(shortPath(file));
  localPackages ??= findLocalPackages();
  return localPackages.includes(name);
}

/**
 * @param {string} file
 * @returns {boolean} whether it is in one of the adapter's own dependencies
 */
export function isAdapterPackage(file) {
  adapterPackages ??= realpathSync(new URL("node_modules", import.meta.url));
  return path.resolve(file).startsWith(adapterPackages);
}

/**
 * @param {string} file
 * @returns {string | undefined} undefined for a file outside node_modules
 */
export function packageOf(file) {
  return /.*node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(file)?.[1];
}

/**
 * @param {string} file
 * @returns {string} as in stack traces, without the folders above a package
 */
export function shortPath(file) {
  return file
    .replace(ADAPTER, "wasmfn/")
    .replace(/^.*\/(?=node_modules\/)/, "");
}

/**
 * @param {import("./data-files/locations.js").Section[]} sections of a bundle
 * @param {(file: string) => boolean} isWanted
 * @returns {string} without the comments that name the files
 */
export function codeOfFiles(sections, isWanted) {
  return sections
    .filter(({ file }) => file && isWanted(file))
    .map(({ code }) => code.slice(code.indexOf("\n")))
    .join("");
}

/**
 * @param {string} folder
 * @param {{ recursive?: boolean, skipped?: RegExp }} options `skipped` matches the names of folders
 * @returns {string[]} its files and links, without those in folders that cannot be read
 */
export function filesIn(folder, options = {}) {
  const list = () => readdirSync(folder, { withFileTypes: true });
  return attempt(list, []).flatMap((entry) => {
    const file = path.join(folder, entry.name);
    if (entry.isFile() || entry.isSymbolicLink()) return file;
    const descends = options.recursive && !options.skipped?.test(entry.name);
    return descends ? filesIn(file, options) : [];
  });
}

/**
 * @param {import("./denials.js").Feature} feature
 * @returns {boolean} whether `fallbacks` in wasmfn.yaml lists it
 * @throws {Error} if the file or that field is invalid
 */
export function hasFallback(feature) {
  // The CLI has parsed the file.
  const listed = process.env["WASMFN_MANIFEST_FALLBACKS"];
  if (listed !== undefined) return listed.split(" ").includes(feature);
  const text = readText("wasmfn.yaml").replaceAll(/\r\n?/g, "\n");
  if (!text.includes("fallbacks")) return false;
  /** @type {typeof import("yaml")} Most builds do not need to load it. */
  const yaml = createRequire(import.meta.url)("yaml");
  const document = yaml.parseDocument(text, { prettyErrors: false });
  const [error] = document.errors;
  if (error) throw new Error(`wasmfn.yaml is not valid YAML: ${error.message}`);
  const fallbacks = document.toJS()?.fallbacks ?? [];
  if (Array.isArray(fallbacks)) return fallbacks.includes(feature);
  throw new Error(
    `wasmfn.yaml: fallbacks: expected a list of features, got ${JSON.stringify(fallbacks)}`,
  );
}

/**
 * @param {import("./denials.js").Feature} feature
 * @returns {string}
 */
export function fallbackHint(feature) {
  return `If the function is meant to work without it, add "${feature}" to fallbacks in wasmfn.yaml.`;
}

/**
 * @param {string} file
 * @returns {string} empty if the file cannot be read, such as one in Yarn's archives
 */
export function readText(file) {
  const bytes = attempt(() => readFileSync(file), Buffer.of());
  const encoding = ENCODINGS_BY_BOM.get(bytes.toString("hex", 0, 2));
  return new TextDecoder(encoding).decode(bytes);
}

/**
 * @param {string} file
 * @returns {string} its text, with the comment lines emptied
 */
export function readCode(file) {
  return readText(file).replace(/^[ \t]*(?:\/\/|\/?\*).*/gm, "");
}

/**
 * @param {string} text
 * @param {number} index
 * @returns {number} from 1
 */
export function lineAt(text, index) {
  return text.slice(0, index).split("\n").length;
}

/**
 * @param {string} difference
 * @param {string[]} names those that it affects
 * @returns {void}
 */
export function noteAffected(difference, names = []) {
  if (names.length > 0)
    console.warn(`note: ${difference}: ${[...new Set(names)].join(", ")}`);
}

/**
 * @template Result
 * @param {() => Result} action
 * @param {Result} fallback the result if it throws
 * @returns {Result}
 */
export function attempt(action, fallback) {
  try {
    return action();
  } catch {
    return fallback;
  }
}

/** @returns {string[]} */
function findLocalPackages() {
  const { dependencies, devDependencies } = JSON.parse(
    readText("package.json") || "{}",
  );
  return Object.entries({ ...dependencies, ...devDependencies })
    .filter(([, version]) => /^(?:file:|link:|workspace:|\.)/.test(version))
    .map(([name]) => name);
}
