/** Finds the environment variables that a container would read at startup, and that a module cannot see. */
import { readdirSync, readFileSync } from "node:fs";

import * as esbuild from "esbuild";

import { mapStack } from "./stack.js";

/**
 * A read by top-level code; see environment.js.
 *
 * @typedef {{ name: string, stack: string }} Read
 */

const SOURCE = /(?<!\.(?:test|spec|d))\.[cm]?[jt]s$/;
const STARTS_SERVER = /\b(?:serve|startServer|newGrpcServer)\(/;
/** Each has the names in its group. The last one is for commander's options. */
const READS = [
  /\benv\??\.([A-Z_][A-Z\d_]*)\b/g,
  /\bprocess\.env\??\.(\w+)\b(?!\()/g,
  /\benv(?:\?\.)?\[["'`](\w+)["'`]\]/g,
  /["'](\w+)["'] in process\.env\b/g,
  /\{([^{}]*)\}\s*=\s*process\.env\b/g,
  /\.env\(["'](\w+)["']\)/g,
];
/** A module has no server, and the build sets NODE_ENV. */
const SERVER_VARIABLES = ["TLS_SERVER_CERTS_DIR", "NODE_ENV"];
/** esbuild's helper that runs the top-level code of an imported file has no source to map to. */
const IMPORT_FRAME = /function\.js:\d+:\d+$/;

/**
 * @param {Read[]} reads
 * @param {import("./stack.js").LineTable} table
 * @returns {Promise<string[]>} one warning for each variable
 */
export async function environmentWarnings(reads, table) {
  const isOwn = ownFileTest();
  const bundled = table.files.filter(isOwn);
  const words = new Set(bundled.flatMap((file) => read(file).split(/\W+/)));
  /** @type {Map<string, string>} */
  const warnings = new Map();

  for (const { name, stack } of reads) {
    const locations = callers(mapStack(stack, table));
    const location = locations.find(isOwn);
    if (location === undefined || warnings.has(name)) continue;
    // A library reads either a variable that the project names, or one of its own.
    if (location !== locations[0] && name !== "*" && !words.has(name)) continue;
    warnings.set(
      name,
      name === "*"
        ? `${location}: top-level code reads all of process.env during the build, when it is empty. Read it inside the function.`
        : `${location}: top-level code reads process.env.${name} during the build, when it is not set. Read it inside the function; until then, a step that sets it fails.`,
    );
  }

  const unbundled = (await serverFiles(bundled)).filter(
    (file) => isOwn(file) && !bundled.includes(file),
  );
  for (const file of unbundled)
    for (const [name, line] of variablesIn(read(file))) {
      if (words.has(name) || SERVER_VARIABLES.includes(name)) continue;
      words.add(name);
      warnings.set(
        name,
        `${file}:${line}: the gRPC server reads ${name}, but the module does not run this file. If the function needs it, read it inside the function, and set it in the step's env.`,
      );
    }
  return [...warnings.values()];
}

/** @returns {(file: string) => boolean} whether a file is the project's, or that of a local package */
function ownFileTest() {
  const { dependencies, devDependencies } = JSON.parse(
    read("package.json") || "{}",
  );
  const local = Object.entries({ ...dependencies, ...devDependencies })
    .filter(([, version]) => /^(?:file:|link:|workspace:|\.)/.test(version))
    .map(([name]) => name);
  return (file) => {
    const name = /.*node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(file)?.[1];
    if (name !== undefined) return local.includes(name);
    return !/^wasmfn[/:]|^out\/|<stdin>/.test(file);
  };
}

/**
 * @param {string} stack of a read
 * @returns {string[]} the locations from the reading code up to its file's top level
 */
function callers(stack) {
  const frames = stack.trim().split("\n").slice(2);
  const end = frames.findIndex((frame) => IMPORT_FRAME.test(frame));
  return frames
    .slice(0, end === -1 ? undefined : end)
    .map((frame) => frame.slice(frame.indexOf("@") + 1));
}

/**
 * @param {string[]} bundled the module's files
 * @returns {Promise<string[]>} the files that start the gRPC server, and those that they import
 */
async function serverFiles(bundled) {
  const top = readdirSync(".");
  const nested = top.includes("src")
    ? readdirSync("src", { recursive: true, encoding: "utf8" })
    : [];
  const entryPoints = [...top, ...nested.map((file) => `src/${file}`)].filter(
    (file) =>
      SOURCE.test(file) &&
      !file.includes("node_modules/") &&
      !bundled.includes(file) &&
      STARTS_SERVER.test(read(file)),
  );
  return await esbuild
    .build({
      entryPoints,
      bundle: true,
      platform: "node",
      format: "esm",
      external: ["@crossplane-org/*", "@grpc/*", "pino"],
      outdir: "out",
      write: false,
      metafile: true,
      logLevel: "silent",
    })
    .then(({ metafile }) => Object.keys(metafile.inputs))
    // A module can be built without the server's dependencies.
    .catch(() => entryPoints);
}

/**
 * @param {string} source
 * @returns {Generator<[name: string, line: number]>}
 */
function* variablesIn(source) {
  const code = source.replace(/^[ \t]*(?:\/\/|\/?\*).*/gm, "");
  for (const pattern of READS)
    for (const { 1: names = "", index } of code.matchAll(pattern)) {
      const line = code.slice(0, index).split("\n").length;
      for (const [, name = ""] of names.matchAll(/(?:^|,)\s*(\w+)/g))
        yield [name, line];
    }
}

/**
 * @param {string} file
 * @returns {string} empty if the file cannot be read, such as one in Yarn's archives
 */
function read(file) {
  try {
    return readFileSync(file, "utf8").replace(/^\uFEFF/, "");
  } catch {
    return "";
  }
}
