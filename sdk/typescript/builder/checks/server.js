/** Finds the variables that only the function's gRPC server reads. The module does not run the file that starts it. */
import { sectionsOf } from "../data-files/locations.js";
import {
  codeOfFiles,
  filesIn,
  isOwnFile,
  lineAt,
  readCode,
} from "../project.js";
import { buildInMemory } from "../resolve.js";

const SOURCE = /(?<!\.(?:test|spec|d))\.[cm]?[jt]s$/;
const FOR_DEVELOPMENT =
  /(?:^|[/._-])(?:dev|local|debug|e2e|test(?:s|ing)?|mocks?|examples?)[/._-]/;
const STARTS_SERVER = /\b(?:serve|startServer|newGrpcServer)\(/;
/** Each has the names in its group. The last one is for helpers, and for commander's options. */
const READS = [
  /\benv\??\.([A-Z_][A-Z\d_]*)\b/g,
  /\bprocess\.env\??\.(\w+)\b(?!\()/g,
  /\benv(?:\?\.)?\[["'`](\w+)["'`]\]/g,
  /["'](\w+)["'] in process\.env\b/g,
  /\{([^{}]*)\}\s*=\s*(?:process\.)?env\b/g,
  /[eE]nv\w*\(\s*["']([A-Z_][A-Z\d_]*)["']/g,
];
/** Also the strings and keys that a helper or a schema may look up, and reads after esbuild has renamed `env`. */
const POSSIBLE_READS = [
  ...READS,
  /["'`]([A-Z][A-Z\d_]+)["'`]/g,
  /[{,]\s*([A-Z][A-Z\d_]+)(?=\s*[:,=}])/g,
  /\.([A-Z][A-Z\d_]+)\b/g,
  /\benv\d*\??\.(\w+)/g,
  /\{([^{}]*)\}\s*=\s*(?:\w+\.)?env\d*\b/g,
];
/** Settings of the server itself, which do not change a response. environment.js checks the NODE_ variables. */
const SERVER_SETTING =
  /^(?:ADDRESS|PORT|INSECURE|DEBUG|TLS_(?:SERVER_)?CERTS_DIR|MAX_(?:RECV|SEND)_MESSAGE_SIZE|NODE_(?:ENV|OPTIONS)|LOG_(?:LEVEL|FORMAT)|(?:METRICS|HEALTH)_(?:ADDRESS|PORT)|(?:GRPC|OTEL)_\w+)$/;

/**
 * Prints a warning for each variable that only the server reads.
 *
 * @param {import("../data-files/locations.js").Section[]} sections of the module's bundle
 * @param {string[]} bundled its files
 * @returns {Promise<[name: string, location: string][]>} the variables that only the server may read
 */
export async function checkServerVariables(sections, bundled) {
  const server = await bundleServer(findMains(bundled));
  // The bundles have no unused code, such as a helper in the function's file that only the server calls.
  const moduleCode = codeOfFiles(sections, isOwnFile);
  const inModule = new Map(namesIn(moduleCode, POSSIBLE_READS));
  const inServer = new Map(namesIn(server.code, POSSIBLE_READS));
  /** @param {[name: string, location: string]} read */
  const isServerOnly = ([name]) =>
    inServer.has(name) && !inModule.has(name) && !SERVER_SETTING.test(name);

  const reads = locate(server.files, READS).filter(isServerOnly);
  for (const [name, location] of reads)
    console.warn(
      `warning: ${location}: the gRPC server reads ${name}, but the module does not run this code. Read it inside the function; until then, a step that sets it fails.`,
    );
  const possibleReads = locate(server.files, POSSIBLE_READS).filter(
    isServerOnly,
  );
  return [...new Map([...possibleReads, ...reads])];
}

/**
 * @param {string[]} bundled the module's files
 * @returns {string[]} the files that start the gRPC server. One for development or tests counts only if there is no other.
 */
function findMains(bundled) {
  const mains = [
    ...filesIn("."),
    ...filesIn("src", { recursive: true }),
    ...filesIn("bin"),
  ].filter(
    (file) =>
      SOURCE.test(file) &&
      !file.includes("node_modules/") &&
      !bundled.includes(file) &&
      STARTS_SERVER.test(readCode(file)),
  );
  const deployed = mains.filter((file) => !FOR_DEVELOPMENT.test(file));
  return deployed.length > 0 ? deployed : mains;
}

/**
 * @param {string[]} entryPoints
 * @returns {Promise<{ files: string[], code: string }>} the server's own files, and the code in them that it uses
 */
async function bundleServer(entryPoints) {
  try {
    const { code, metafile } = await buildInMemory({
      entryPoints,
      format: "esm",
      external: ["@crossplane-org/*", "@grpc/*", "pino"],
      outdir: "out",
    });
    return {
      files: Object.keys(metafile.inputs).filter(isOwnFile),
      code: codeOfFiles(sectionsOf(code, metafile), isOwnFile),
    };
  } catch {
    // A module can be built without the server's dependencies.
    return { files: entryPoints, code: entryPoints.map(readCode).join("\n") };
  }
}

/**
 * @param {string[]} files
 * @param {RegExp[]} patterns
 * @returns {[name: string, location: string][]} the first file and line of each name
 */
function locate(files, patterns) {
  const locations = new Map();
  for (const file of files) {
    const code = readCode(file);
    for (const [name, index] of namesIn(code, patterns))
      if (!locations.has(name))
        locations.set(name, `${file}:${lineAt(code, index)}`);
  }
  return [...locations];
}

/**
 * @param {string} code
 * @param {RegExp[]} patterns
 * @returns {Generator<[name: string, index: number]>}
 */
function* namesIn(code, patterns) {
  for (const pattern of patterns)
    for (const { 1: names = "", index } of code.matchAll(pattern))
      for (const [, name = ""] of names.matchAll(/(?:^|,)\s*(\w+)/g))
        yield [name, index];
}
