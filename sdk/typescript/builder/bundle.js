/** Bundles the function and its dependencies into one file for componentize-js. */
import { readFile, writeFile } from "node:fs/promises";
import { builtinModules, createRequire, isBuiltin } from "node:module";
import path from "node:path";

import * as esbuild from "esbuild";

import { noteRewrittenDeclarations } from "./checks/declarations.js";
import { refuseLocalFiles } from "./checks/local-files.js";
import { noteRestoredNames } from "./checks/names.js";
import {
  checkOptionalImports,
  unsupportedBuiltin,
} from "./checks/optional-imports.js";
import { notePackageDifferences } from "./checks/packages.js";
import { checkServer } from "./checks/server.js";
import { noteSilentDifferences } from "./checks/source-notes.js";
import { warnAboutCompilerOptions } from "./checks/tsconfig.js";
import { appendLineTable } from "./line-table.js";
import { isOwnFile, packageOf, readCode, shortPath } from "./project.js";
import { instrumentTryBlocks } from "./try-blocks.js";
import { addUnicodeProperties } from "./unicode-properties.js";

const MAX_SIMILAR_ERRORS = 5;
const FILE_LABEL = /(?<=^\/\/ ).+|(?<=^ {2}(?:async )?").+(?="\()/gm;
const SDK = "@crossplane-org/function-sdk-typescript";
/** The adapter uses these dependencies of the SDK. With pnpm and Yarn, only the SDK can resolve them. */
const SDK_DEPENDENCY = /^(@bufbuild\/protobuf|ts-deepmerge)(\/|$)/;
/** The `buffer` package and its dependencies. The project's Yarn manifest would refuse them. */
const OWN_DEPENDENCY = /^(buffer\/index\.js|base64-js|ieee754)$/;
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
  const { metafile, warnings } = await esbuild
    .build(optionsFor(source, outfile))
    .catch(async (/** @type {esbuild.BuildFailure} */ failure) => {
      if (!failure.errors) throw failure;
      const chains = await importChains(source, outfile);
      const problems = groupSimilar(failure.errors).flatMap((errors) => {
        const lines = errors
          .slice(0, MAX_SIMILAR_ERRORS)
          .map(
            (error) =>
              explain(error) + advice(chains.get(error.location?.file ?? "")),
          );
        const omitted = errors.length - lines.length;
        if (omitted > 0) lines.push(`  and ${omitted} more like this`);
        return lines;
      });
      throw new Error(problems.join("\n"));
    });
  for (const warning of warnings) console.warn(`warning: ${explain(warning)}`);
  refuseLocalFiles(metafile);
  const probedImports = checkOptionalImports(metafile);
  warnAboutCompilerOptions(metafile, outfile);
  await notePackageDifferences(metafile, optionsFor(source, outfile));
  await addUnicodeProperties(outfile);
  const table = await appendLineTable(outfile);

  const code = withShortPaths(await readFile(outfile, "utf8"), metafile);
  noteRestoredNames(code);
  noteRewrittenDeclarations(code);
  const ownFiles = table.files.filter(isOwnFile);
  noteSilentDifferences(ownFiles);
  const serverVariables = await checkServer(entry, code, ownFiles);
  /** @type {import("./origin.js").Project} */
  const project = { ownFiles, probedImports, serverVariables };
  await writeFile(
    outfile,
    `${instrumentTryBlocks(code)}function wasmfnProject() { return ${JSON.stringify(project)}; }\n`,
  );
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
 * @returns {esbuild.BuildOptions & { metafile: true }}
 */
function optionsFor(source, outfile) {
  return {
    stdin: {
      // The globals must exist before any other top-level code runs.
      contents: `import ${JSON.stringify(own("globals.js"))};
        import { mapErrorStacks } from ${JSON.stringify(own("stack.js"))};
        ${source}
        mapErrorStacks(wasmfnLineTable());`,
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
      "import.meta": "wasmfnImportMeta",
    },
    // esbuild's replacement throws an error that names the import; see engine-errors.js.
    supported: { "dynamic-import": false },
    sourcemap: "external",
    sourcesContent: false,
    metafile: true,
    logLevel: "silent",
    plugins: [{ name: "wasmfn", setup }],
  };
}

/**
 * Returns the shortest import chain to each file. A failed build has no import graph, so this bundles again without
 * the unsupported imports.
 *
 * @param {string} source
 * @param {string} outfile
 * @returns {Promise<Map<string, string[]>>}
 */
async function importChains(source, outfile) {
  const external = [...builtinModules, "node:*", "*.node"];
  const result = await esbuild
    .build({ ...optionsFor(source, outfile), external, write: false })
    .catch(() => undefined);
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

/**
 * @param {esbuild.PluginBuild} build
 * @returns {void}
 */
function setup(build) {
  const kind = "import-statement";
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
    if (isOwn && OWN_DEPENDENCY.test(name))
      return { path: require.resolve(name) };
    if (isOwn && (name === SDK || SDK_DEPENDENCY.test(name))) {
      const sdk = await build.resolve(SDK, { kind, resolveDir: process.cwd() });
      if (name === SDK || sdk.errors.length > 0) return sdk;
      return build.resolve(name, { kind, resolveDir: path.dirname(sdk.path) });
    }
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
 * @param {esbuild.Message} message
 * @returns {string}
 */
function explain({ text, location, notes }) {
  const where = location ? `${location.file}:${location.line}: ` : "";
  if (location?.lineText.includes("\0"))
    return `${location.file} is UTF-16: save it as UTF-8`;
  if (location?.file === "<stdin>" && text.endsWith('for import "run"'))
    return "module.mjs: expected the function as its default export, as in `export default compose`";
  const unresolved = /^Could not resolve "(.*)"$/.exec(text)?.[1] ?? "";
  if (isBuiltin(unresolved)) return where + unsupportedBuiltin(unresolved);
  const missing = /^The module "(.*)" was not found/.exec(notes[0]?.text ?? "");
  if (missing)
    return `${where}${text}: its file ${missing[1]} is missing; if it is a workspace package, build it first`;
  const addon =
    /^No loader is configured for "\.node" files: (.*)/.exec(text)?.[1] ??
    unresolved;
  return addon.endsWith(".node")
    ? `${where}unsupported import "${addon}": a module cannot load native addons`
    : where + text;
}

/**
 * @param {string} file
 * @returns {string}
 */
function own(file) {
  return path.join(import.meta.dirname, file);
}
