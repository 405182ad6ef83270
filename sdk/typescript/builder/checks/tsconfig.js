/** Warns where esbuild compiles the project's files differently from `tsc`. */
import { existsSync } from "node:fs";
import { createRequire } from "node:module";
import path from "node:path";

import {
  createFilesMatcher,
  createPathsMatcher,
  getTsconfig,
} from "get-tsconfig";

import {
  attempt,
  codeOfFiles,
  filesIn,
  isOwnFile,
  packageOf,
  readText,
} from "../project.js";

/** @import { TsConfigResult } from "get-tsconfig" */
/** @import { Section } from "../data-files/locations.js" */

const TYPESCRIPT = /\.[cm]?tsx?$/;
/** `tsc --project` may select one of these. */
const OTHER_CONFIG = /^tsconfig[.-](?!.*(?:base|test|spec|jest|lint)).+\.json$/;
/** The options that change what the compiled code does. */
const EMIT_OPTIONS = /** @type {const} */ ([
  "emitDecoratorMetadata",
  "experimentalDecorators",
  "useDefineForClassFields",
  "verbatimModuleSyntax",
]);
const REMEDY =
  "If the function depends on this, run tsc first, and import its output in module.mjs.";

/** @type {Map<string, any>} */
const cache = new Map();

/**
 * @param {import("esbuild").Metafile} metafile
 * @param {Section[]} bundle
 * @returns {void}
 */
export function warnAboutCompilerOptions({ inputs }, bundle) {
  const others = filesIn(".")
    .filter((name) => OTHER_CONFIG.test(name))
    .flatMap((name) => findConfig(".", name) ?? []);
  const files = Object.keys(inputs).filter(
    (file) => isOwnFile(file) && packageOf(file) === undefined,
  );
  const printed = new Set();
  for (const file of files)
    for (const text of [
      ...differencesIn(file, bundle, others),
      ...mappedImports(file, inputs[file]?.imports),
    ]) {
      if (!printed.has(text)) console.warn(`warning: ${file}: ${text}`);
      printed.add(text);
    }
  warnAboutAmbientEnums(bundle);
}

/**
 * @param {Section[]} bundle
 * @returns {void}
 */
function warnAboutAmbientEnums(bundle) {
  const declarations = [".", "src", "types"]
    .flatMap((folder) => filesIn(folder, { recursive: folder !== "." }))
    .filter((file) => file.endsWith(".d.ts"));
  const ownCode = codeOfFiles(bundle, isOwnFile);
  for (const file of declarations)
    for (const [, name] of readText(file).matchAll(/\bconst enum (\w+)/g))
      if (new RegExp(`\\b${name}\\.`).test(ownCode))
        console.warn(
          `warning: ${file}: the build does not read this file, so the const enum ${name} is undefined. Move it to a .ts file.`,
        );
}

/**
 * @param {string} file
 * @param {{ path: string, original?: string }[]} imports those of the file
 * @returns {Generator<string>}
 */
function* mappedImports(file, imports = []) {
  const nearest = findConfig(path.dirname(file));
  if (nearest === undefined || nearest.config.compilerOptions?.noEmit) return;
  // esbuild reports an invalid pattern.
  const mappedPaths = attempt(() => createPathsMatcher(nearest), null);
  const isMapped = imports.some(({ path: target, original = "." }) =>
    mappedPaths?.(original).some((mapped) =>
      path.resolve(target).startsWith(mapped.replace(/\.[cm]?js$/, ".")),
    ),
  );
  if (isMapped)
    yield `the build resolves imports with "paths" and "baseUrl" in tsconfig.json, which Node.js ignores. If a package has the name of such an import, Node.js loads that instead.`;
}

/**
 * @param {string} file
 * @param {Section[]} bundle
 * @param {TsConfigResult[]} others the project's configurations that esbuild does not read
 * @returns {Generator<string>}
 */
function* differencesIn(file, bundle, others) {
  if (file.endsWith("js") && existsSync(file.replace(/js$/, "ts")))
    yield "the build uses this file, and not the TypeScript file beside it. Run tsc first, or delete its output.";
  if (!TYPESCRIPT.test(file)) return;

  const nearest = findConfig(path.dirname(file));
  const options = nearest?.config.compilerOptions ?? {};
  if (
    options.emitDecoratorMetadata &&
    codeOfFiles(bundle, (each) => each === file).includes("__decorateClass(")
  )
    yield `the build ignores emitDecoratorMetadata, so decorators do not see the declared types. ${REMEDY}`;
  for (const other of [findConfig(".") ?? [], others].flat()) {
    const ignored = EMIT_OPTIONS.filter(
      (name) => !other.config.compilerOptions?.[name] !== !options[name],
    );
    if (
      ignored.length > 0 &&
      createFilesMatcher(other, true)(path.resolve(file))
    )
      yield `the build reads only the nearest tsconfig.json, and ignores ${ignored.join(" and ")} in ${path.relative("", other.path)}. ${REMEDY}`;
  }
  if (nearest === undefined || options.noEmit) return;

  const target = options.target ?? (typeScriptVersion() < 6 ? "es5" : "");
  if (/^es[35]$/i.test(target))
    yield `the build ignores tsc's target ES5, which changes class fields and iteration. Set "target" in tsconfig.json to ES2015 or later.`;
  if (isCommonJs(file, options.module))
    yield `tsc compiles this file to CommonJS, but the build bundles it as an ES module: packages resolve with the "import" condition, esModuleInterop is always on, and exports are sorted by name. ${REMEDY}`;
}

/**
 * @param {string} folder
 * @param {string} [name]
 * @returns {TsConfigResult | undefined} with the options that it inherits or implies
 */
function findConfig(folder, name) {
  // esbuild reports a problem in a file that it reads.
  const read = () => getTsconfig(path.resolve(folder), name, cache);
  return attempt(read, null) ?? undefined;
}

/**
 * @param {string} file
 * @param {string} module the option in tsconfig.json
 * @returns {boolean}
 */
function isCommonJs(file, module = "") {
  if (/\.[cm]ts$/.test(file)) return file.endsWith(".cts");
  if (!/^node/i.test(module)) return /^commonjs$/i.test(module);
  const manifest = findConfig(path.dirname(file), "package.json")?.config;
  return Object(manifest).type !== "module";
}

/** @returns {number} the project's major version, or NaN without TypeScript */
function typeScriptVersion() {
  const require = createRequire(path.resolve("package.json"));
  const { version } = attempt(() => require("typescript/package.json"), {});
  return Number.parseInt(version);
}
