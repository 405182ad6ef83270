/** Bundles the Node.js version of pino in place of its browser version; see logging/pino.js. */
import path from "node:path";

import { codeOfFiles, packageOf, shortPath } from "./project.js";
import { resolveChain, SDK } from "./resolve.js";

/** @import * as esbuild from "esbuild" */

const LOGGING = path.join(import.meta.dirname, "logging");
const BROWSER_VERSION = /node_modules[\\/]pino[\\/]browser\.js$/;
const EXPECTED_ENTRY = /node_modules\/pino\/(?:browser|pino)\.js$/;
const namespace = "wasmfn";

/** @type {Record<string, string>} What pino imports for files, threads and tracing. logging/pino.js replaces those features. */
const REPLACED_IMPORTS = {
  caller: "() => []",
  diagnostics_channel: "{ tracingChannel: () => ({ hasSubscribers: false }) }",
  "on-exit-leak-free": "{}",
  os: "{ hostname() {} }",
  "sonic-boom": "class {}",
  transport: "{}",
  worker_threads: "{}",
};
const REPLACED_IMPORT = new RegExp(
  `^(?:node:|\\./|\\./lib/)?(${Object.keys(REPLACED_IMPORTS).join("|")})$`,
);

/** @type {esbuild.Plugin} */
export const pinoForNode = { name: "pino", setup };

/**
 * The function's logger needs pino only for a child with options, and pino would make every module larger.
 *
 * @param {string} source of the entry point
 * @param {import("./data-files/locations.js").Section[]} sections of its bundle
 * @returns {string} the source, which also imports pino if the bundle may need it
 */
export function withPinoIfNeeded(source, sections) {
  const statement = `import ${JSON.stringify(path.join(LOGGING, "pino-children.js"))};`;
  const code = codeOfFiles(
    sections,
    (file) => !shortPath(file).startsWith("wasmfn/"),
  );
  const isNeeded = /\.child(?:\(|\?\.\(|\.(?:apply|bind|call)\()/.test(code);
  return isNeeded && !source.includes(statement) ? statement + source : source;
}

/**
 * @param {esbuild.PluginBuild} build
 * @returns {void}
 */
function setup(build) {
  build.onLoad({ filter: BROWSER_VERSION }, () => ({
    contents: `import { adaptPino } from ${JSON.stringify(path.join(LOGGING, "pino.js"))};
      module.exports = adaptPino(() => require("./pino.js"));`,
  }));
  build.onResolve({ filter: REPLACED_IMPORT }, ({ path: name, importer }) =>
    packageOf(importer) === "pino"
      ? { path: name.replace(REPLACED_IMPORT, "pino:$1"), namespace }
      : undefined,
  );
  build.onLoad({ filter: /^pino:/, namespace }, ({ path: name }) => ({
    contents: `module.exports = ${REPLACED_IMPORTS[name.replace("pino:", "")]};`,
  }));
  build.onResolve(
    { filter: /^(?:pino|quick-format)/ },
    ({ path: name, importer }) =>
      path.dirname(importer) === LOGGING
        ? resolveChain(build, [SDK, "pino", name])
        : undefined,
  );
  build.onEnd(({ metafile }) => ({ errors: unexpectedEntries(metafile) }));
}

/**
 * @param {esbuild.Metafile | undefined} metafile
 * @returns {esbuild.PartialMessage[]} an error if pino has moved its browser version
 */
function unexpectedEntries(metafile) {
  return Object.values(metafile?.inputs ?? {})
    .flatMap(({ imports }) => imports)
    .filter(({ original }) => original === "pino")
    .map(({ path: file }) => file)
    .filter((file) => packageOf(file) === "pino" && !EXPECTED_ENTRY.test(file))
    .map((file) => ({
      text: `cannot replace ${file} with pino's Node.js version: use pino 8, 9 or 10`,
    }));
}
