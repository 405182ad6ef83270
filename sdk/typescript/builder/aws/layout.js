/** Finds the files of the AWS SDK that plugin.js patches, and refuses a release that has renamed one that is required. */
import path from "node:path";

import { packageOf, readText, shortPath } from "../project.js";
import { buildInMemory } from "../resolve.js";

/** @import * as esbuild from "esbuild" */

/** Clients read AWS_ENDPOINT_URL from this minor version on. */
const ENDPOINT_URL_RELEASE = 451;
/** A project may import only a client's enums or types from their own files, so only this import needs the patches. */
const ENTRY_POINT =
  /^@aws-sdk\/(?:client-|credential-provider)[^/]+(?:\/dist-\w+(?:\/index(?:\.js)?)?)?$/;

/** No patch applies to the releases that have this folder. Projects with them must still build. */
const LEGACY_FOLDER = "/dist/es/";

export const REQUIRED = {
  // Other packages, such as the signers, have a file of this name too.
  clientConfig: sdkFile(
    "(client-[\\w-]+|nested-clients)/dist-es/(.*/)?runtimeConfig.browser",
  ),
  endpoint: namedFile("getEndpointFromConfig.browser"),
  retryRules: sdkFile("(.*/)?service-error-classification(/dist-es/index)?"),
  body: sdkFile(
    "(.*/dist-es/(.*/)?sdk-stream-mixin.browser|util-stream-browser/dist-es/sdk-stream-mixin)",
  ),
  defaultChain: sdkFile("credential-provider-node/dist-es/index"),
  webIdentity: sdkFile("credential-provider-web-identity/dist-es/index"),
  httpProvider: namedFile("fromHttp.browser"),
  provider: sdkFile(
    "credential-provider(s|-ini|-login|-process|-sso)/dist-es/from\\w+",
  ),
};

/** @type {[name: RegExp, file: RegExp][]} The files that each package must have itself. */
const FILES_BY_PACKAGE = [
  [/\/client-/, REQUIRED.clientConfig],
  [/-provider-node$/, REQUIRED.defaultChain],
  [/-provider-web-identity$/, REQUIRED.webIdentity],
  [/-provider-http$/, REQUIRED.httpProvider],
  [/-provider(?:s|-ini|-login|-process|-sso)$/, REQUIRED.provider],
];

/**
 * @param {string} pattern for a path below the scope, without the extension
 * @returns {RegExp}
 */
export function sdkFile(pattern) {
  const source = `/@(aws-sdk|smithy)/${pattern}\\.js$`;
  return new RegExp(source.replaceAll("/", "[\\\\/]"));
}

/**
 * @param {string} name of a file that has moved between the SDK's packages
 * @returns {RegExp}
 */
export function namedFile(name) {
  return sdkFile(`.*/dist-es/(.*/)?${name}`);
}

/**
 * @param {esbuild.Metafile["inputs"]} inputs
 * @returns {Promise<esbuild.OnEndResult>}
 */
export async function findUnpatchedPackages(inputs) {
  const entryPoints = Object.values(inputs)
    .flatMap(({ imports }) => imports)
    .filter(({ original = "" }) => ENTRY_POINT.test(original))
    .map(({ path: file }) => file)
    // A dependency's `browser` field may have replaced or disabled the package.
    .filter((file) => /^(?!\(disabled\):).*\/@aws-sdk\//.test(file));
  const files = Object.keys(inputs);
  const errors = [];
  const warnings = [];
  for (const file of new Set(entryPoints))
    if (file.includes(LEGACY_FOLDER))
      warnings.push({
        text: `this version of ${packageOf(file)} ignores the AWS_* variables in a module: upgrade it to 3.245 or newer`,
      });
    else if (!(await isPatched(file, files)))
      errors.push(unknownLayout(file, "a file to patch was not found"));
  return { errors, warnings };
}

/**
 * @param {string} entryPoint of a package
 * @param {string[]} files those of the bundle
 * @returns {Promise<boolean>}
 */
async function isPatched(entryPoint, files) {
  const [folder = "", name = ""] =
    /^.*\/(@aws-sdk\/[^/]+)\//.exec(entryPoint) ?? [];
  const own = files.filter((file) => file.startsWith(folder));
  for (const [packages, pattern] of FILES_BY_PACKAGE)
    if (packages.test(name) && !own.some((file) => pattern.test(file)))
      return false;
  if (!name.includes("/client-")) return true;

  // A client also needs files from other packages.
  const { version } = JSON.parse(await readSource(`${folder}package.json`));
  const configs = await Promise.all(
    own.filter((file) => file.includes("/runtimeConfig")).map(readSource),
  );
  const shared = [REQUIRED.retryRules];
  if (Number(version.split(".")[1]) >= ENDPOINT_URL_RELEASE)
    shared.push(REQUIRED.endpoint);
  // Only a client with streamed responses has this option.
  if (configs.some((code) => code.includes("sdkStreamMixin")))
    shared.push(REQUIRED.body);
  return shared.every((pattern) => files.some((file) => pattern.test(file)));
}

/**
 * @param {string} file
 * @param {string} problem
 * @returns {esbuild.PartialMessage}
 */
export function unknownLayout(file, problem) {
  const remedy = file.includes("/dist-cjs/")
    ? "import the package by its name"
    : "upgrade function-wasm, or use another version of the AWS SDK";
  return {
    text: `cannot patch this version of ${packageOf(file)} (${shortPath(file)}: ${problem}): ${remedy}`,
  };
}

/**
 * @param {string} file it may be in one of Yarn's archives, which only esbuild can read
 * @returns {Promise<string>}
 */
export async function readSource(file) {
  const text = readText(file);
  if (text !== "") return text;
  const { code } = await buildInMemory({
    entryPoints: [path.resolve(file)],
    loader: { [path.extname(file)]: "copy" },
    bundle: false,
    outdir: "out",
  });
  return code;
}
