/** Bundles the function and its dependencies into one file for componentize-js. */
import { readFile, writeFile } from "node:fs/promises";
import { createRequire, isBuiltin } from "node:module";
import path from "node:path";

import { awsSdk } from "./aws/plugin.js";
import {
  buildWithBuiltIns,
  noteUnsupportedImports,
  warnAboutPolyfills,
} from "./built-ins/imports.js";
import { builtInModules } from "./built-ins/plugin.js";
import { bundleError, explain } from "./bundle-errors.js";
import { noteRewrittenDeclarations } from "./checks/declarations.js";
import { refuseLocalImports } from "./checks/local-files.js";
import { noteRestoredNames } from "./checks/names.js";
import { checkOptionalImports } from "./checks/optional-imports.js";
import { notePackageDifferences } from "./checks/packages.js";
import { checkServerVariables } from "./checks/server.js";
import { noteSilentDifferences } from "./checks/source-notes.js";
import { warnAboutCompilerOptions } from "./checks/tsconfig.js";
import { embedDataFiles, usesPaths } from "./data-files/embed.js";
import { LOCATION_MARKERS, sectionsOf } from "./data-files/locations.js";
import { lineTableOf } from "./line-table.js";
import { packagePatches } from "./package-patches.js";
import { pinoForNode, withPinoIfNeeded } from "./pino.js";
import { isOwnFile, readCode, shortPath } from "./project.js";
import { resolveChain, SDK } from "./resolve.js";
import { instrumentTryBlocks } from "./try-blocks.js";
import { withUnicodeProperties } from "./unicode-properties.js";

/** @import * as esbuild from "esbuild" */

const FILE_LABEL = /(?<=^\/\/ ).+|(?<=^ {2}(?:async )?").+(?="\()/gm;
/** The adapter uses these dependencies of the SDK. */
const SDK_DEPENDENCY = /^(@bufbuild\/protobuf|ts-deepmerge)(\/|$)/;
const SDK_FILE = /[\\/]function-sdk-typescript[\\/]dist[\\/]/;
/** What the SDK imports for its gRPC server, which a module never starts. */
const SERVER_IMPORT = /^(@grpc\/grpc-js|pino|(node:)?(fs|path|util))$/;
const SERVER_STUB = `
  const refuse = () => {
    throw new Error("a module cannot start the SDK's gRPC server. Move that call to a file that the function does not import.");
  };
  export const makeGenericClientConstructor = () => class {};
  export const Server = function () { refuse(); };
  export const ServerCredentials = { createInsecure: refuse, createSsl: refuse };
  export const parseArgs = () => ({ values: {} });
  export { refuse as pino, refuse as basename, refuse as join, refuse as readFileSync };
`;

/**
 * @param {string} entry
 * @param {string} outfile
 * @param {string} source exports `run`
 * @returns {Promise<import("./stack.js").LineTable>}
 * @throws {Error} with one line for each problem
 */
export async function bundle(entry, outfile, source = sourceFor(entry)) {
  const { errors, warnings, metafile, provided } = await buildWithBuiltIns(
    (imports) => optionsFor(source, outfile, imports),
  );
  const options = optionsFor(source, outfile, provided);
  if (metafile === undefined) throw await bundleError(errors, options);
  const { code, properties } = withUnicodeProperties(
    await readFile(outfile, "utf8"),
  );
  const sections = sectionsOf(code, metafile);
  const withPino = withPinoIfNeeded(source, sections);
  if (withPino !== source) return await bundle(entry, outfile, withPino);
  for (const warning of warnings) console.warn(`warning: ${explain(warning)}`);
  refuseLocalImports(metafile);
  const probedImports = checkOptionalImports(metafile);
  noteUnsupportedImports(provided);
  warnAboutPolyfills(metafile);
  warnAboutCompilerOptions(metafile, sections);
  await notePackageDifferences(metafile, options);

  const table = await lineTableOf(code, outfile);
  const embedded = embedDataFiles(entry, sections, provided);
  noteRestoredNames(sections);
  noteRewrittenDeclarations(sections);
  const ownFiles = table.files.filter(isOwnFile);
  noteSilentDifferences(ownFiles, usesPaths(provided));
  const serverVariables = await checkServerVariables(sections, ownFiles);
  /** @type {import("./origin.js").BuildData} */
  const data = {
    project: { ownFiles, probedImports, serverVariables },
    lineTable: table,
    dataFiles: embedded.contents,
    properties,
  };
  // It is hoisted, so the code before it can call it.
  const appended = `function wasmfnBuildData() { return ${JSON.stringify(data)}; }\n`;
  const portable = withShortPaths(embedded.code, metafile);
  await writeFile(outfile, instrumentTryBlocks(portable) + appended);
  return table;
}

/**
 * esbuild names each file in a comment, and some in a key. The path of a package may depend on the user and the machine.
 *
 * @param {string} code
 * @param {esbuild.Metafile} metafile
 * @returns {string}
 */
function withShortPaths(code, { inputs }) {
  return code.replace(FILE_LABEL, (label) => {
    // A key has escapes for the characters that are not ASCII.
    const file = label.replace(/\\(?:x(\w{2})|u(\w{4}))/g, (_, byte, unit) =>
      String.fromCharCode(Number.parseInt(byte ?? unit, 16)),
    );
    return Object.hasOwn(inputs, file) ? shortPath(file) : label;
  });
}

/**
 * @param {string} entry exports `run`, or else the function as its default and optionally `options`
 * @returns {string} code that exports `run`
 */
function sourceFor(entry) {
  const file = JSON.stringify(path.resolve(entry));
  const code = readCode(entry);
  const exportsFunction =
    /\bexport\s+(?:\{[^}]*\b)?default\b(?!\s+as\b)/.test(code) &&
    !code.includes("wasmfn/component.js");
  if (!exportsFunction) return `export { run } from ${file};`;
  return `import * as entry from ${file};
    import { component } from "./wasmfn/component.js";
    const { default: handler, options } = entry;
    export const run = component(handler, options);`;
}

/**
 * @param {string} source
 * @param {string} outfile
 * @param {import("./built-ins/plugin.js").Import[]} provided the imports that get a built-in module
 * @returns {esbuild.BuildOptions}
 */
function optionsFor(source, outfile, provided) {
  return {
    stdin: {
      // The globals must exist before any other top-level code runs.
      contents: `import ${JSON.stringify(own("globals.js"))};
        ${source}`,
      resolveDir: process.cwd(),
    },
    outfile,
    bundle: true,
    format: "esm",
    // Many packages only resolve with the `browser` and `main` fields.
    platform: "browser",
    target: "es2023",
    minifySyntax: true,
    keepNames: true,
    define: {
      "process.env.NODE_ENV": '"production"',
      ...LOCATION_MARKERS,
    },
    // esbuild's replacement throws an error that names the import; see engine-errors.js.
    supported: { "dynamic-import": false },
    sourcemap: "external",
    sourcesContent: false,
    metafile: true,
    logLevel: "silent",
    plugins: [
      builtInModules(provided),
      packagePatches,
      awsSdk,
      pinoForNode,
      { name: "wasmfn", setup },
    ],
  };
}

/**
 * @param {esbuild.PluginBuild} build
 * @returns {void}
 */
function setup(build) {
  const require = createRequire(import.meta.url);
  // The project may have no copy of the adapter.
  build.onResolve({ filter: /^\.\/wasmfn\/component\.js$/ }, () => ({
    path: own("component.js"),
  }));
  // Each match costs a message to this process, so relative imports are left to esbuild.
  build.onResolve({ filter: /^[^.]/ }, async ({ path: name, importer }) => {
    if (importer === own("host.js")) return { path: name, external: true };
    if (name === "buffer" || name === "node:buffer")
      return { path: require.resolve("buffer/index.js") };
    if (name === "process" || name === "node:process")
      return { path: "process", namespace: "wasmfn" };
    const isOwn = importer.startsWith(own(path.sep));
    if (isOwn && (name === SDK || SDK_DEPENDENCY.test(name)))
      return await resolveChain(build, [SDK, name]);
    // The project's Yarn manifest would refuse the adapter's own dependencies.
    if (isOwn && !isBuiltin(name))
      return { path: createRequire(importer).resolve(name) };
    if (!SDK_FILE.test(importer)) return undefined;
    if (SERVER_IMPORT.test(name))
      return { path: "server", namespace: "wasmfn" };
    if (name === "ts-deepmerge" && path.basename(importer) === "response.js")
      return { path: own("merge.js") };
    return undefined;
  });
  build.onLoad({ filter: /./, namespace: "wasmfn" }, ({ path: name }) => ({
    contents:
      name === "server"
        ? SERVER_STUB
        : "export default process; export const { env, exit, nextTick } = process;",
  }));
}

/**
 * @param {string} file
 * @returns {string}
 */
function own(file) {
  return path.join(import.meta.dirname, file);
}
