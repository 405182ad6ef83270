/** Bundles the function and its dependencies into one file for componentize-js. */
import { builtinModules, createRequire, isBuiltin } from "node:module";
import path from "node:path";

import * as esbuild from "esbuild";

import { appendLineTable } from "./line-table.js";
import { addUnicodeProperties } from "./unicode-properties.js";

const MAX_SIMILAR_ERRORS = 5;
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
    throw new Error("a module cannot start the SDK's gRPC server. Move that call to a file that module.mjs does not import.");
  };
  export const makeGenericClientConstructor = () => class {};
  export const Server = function () { refuse(); };
  export const ServerCredentials = { createInsecure: refuse, createSsl: refuse };
  export const parseArgs = () => ({ values: {} });
  export { refuse as pino, refuse as basename, refuse as join, refuse as readFileSync };
`;

/**
 * @param {string} entry exports `run`
 * @param {string} outfile
 * @returns {Promise<import("./stack.js").LineTable>}
 * @throws {Error} with one line for each problem
 */
export async function bundle(entry, outfile) {
  const { metafile, warnings } = await esbuild
    .build(optionsFor(entry, outfile))
    .catch(async (/** @type {esbuild.BuildFailure} */ failure) => {
      if (!failure.errors) throw failure;
      const chains = await importChains(entry, outfile);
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
  refuseOptionalBuiltins(metafile);
  await addUnicodeProperties(outfile);
  return await appendLineTable(outfile);
}

/**
 * @param {string} entry
 * @param {string} outfile
 * @returns {esbuild.BuildOptions & { metafile: true }}
 */
function optionsFor(entry, outfile) {
  return {
    stdin: {
      // The globals must exist before any other top-level code runs.
      contents: `import ${JSON.stringify(own("globals.js"))};
        import { mapErrorStacks } from ${JSON.stringify(own("stack.js"))};
        export { run } from ${JSON.stringify(path.resolve(entry))};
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
    define: { "process.env.NODE_ENV": '"production"' },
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
 * @param {string} entry
 * @param {string} outfile
 * @returns {Promise<Map<string, string[]>>}
 */
async function importChains(entry, outfile) {
  const external = [...builtinModules, "node:*", "*.node"];
  const result = await esbuild
    .build({ ...optionsFor(entry, outfile), external, write: false })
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
    ? "A module has no kubeconfig: request resources from Crossplane with Requirements."
    : `Replace ${dependency} with a package that runs in a browser.`;
  return `\n  import chain: ${[...steps].join(" -> ")}\n  ${remedy}`;
}

/**
 * @param {string} file
 * @returns {string | undefined} undefined for the project's own files
 */
function packageOf(file) {
  return /.*node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(file)?.[1];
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
    if (isOwn && SDK_DEPENDENCY.test(name)) {
      const sdk = await build.resolve(SDK, { kind, resolveDir: process.cwd() });
      if (sdk.errors.length > 0) return sdk;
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
 * esbuild ignores an unresolved import inside `try`. Packages use that to detect Node.js, but in the
 * function's own code it would only postpone the failure.
 *
 * @param {esbuild.Metafile} metafile
 * @returns {void}
 */
function refuseOptionalBuiltins({ inputs }) {
  const problems = Object.entries(inputs)
    .filter(([file]) => !file.includes("node_modules/"))
    .flatMap(([file, { imports }]) =>
      imports
        .filter((each) => each.external && isBuiltin(each.path))
        .map((each) => `${file}: ${unsupportedBuiltin(each.path)}`),
    );
  if (problems.length > 0) throw new Error(problems.join("\n"));
}

/**
 * @param {esbuild.Message} message
 * @returns {string}
 */
function explain({ text, location, notes }) {
  const where = location ? `${location.file}:${location.line}: ` : "";
  if (location?.lineText.includes("\0"))
    return `${location.file} is UTF-16: save it as UTF-8`;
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
 * @param {string} name
 * @returns {string}
 */
function unsupportedBuiltin(name) {
  const bare = name.replace(/^node:/, "");
  let hint = "";
  if (/^(https?|http2|net|tls)$/.test(bare)) hint = "; use fetch";
  if (bare === "crypto")
    hint = "; the global crypto has digests, HMAC and random values";
  if (bare === "url") hint = "; use the global URL";
  return `unsupported import "${name}": Node.js built-in modules are not available in a module${hint}`;
}

/**
 * @param {string} file
 * @returns {string}
 */
function own(file) {
  return path.join(import.meta.dirname, file);
}
