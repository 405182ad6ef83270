/**
 * The browser version of the AWS SDK v3 ignores environment variables. This plugin adds the code that reads them,
 * from the Node.js version of the same packages, so each client and release applies the same variables as on Node.js.
 */
import path from "node:path";

import { sectionsOf } from "../data-files/locations.js";
import { buildInMemory } from "../resolve.js";
import {
  findUnpatchedPackages,
  namedFile,
  readSource,
  REQUIRED,
  sdkFile,
  unknownLayout,
} from "./layout.js";

/** @typedef {(file: string) => Promise<string>} Patch returns the file's new code */

const GUEST_FILE = path.join(import.meta.dirname, "settings.js");
const BODY_FILE = path.join(import.meta.dirname, "body.js");
/** Every patched file ends with this import, so that its lines keep their numbers. */
const GUEST_IMPORT = `import * as wasmfnAws from ${JSON.stringify(GUEST_FILE)};`;
/** Matches `region: config?.region ?? loadNodeConfig(NODE_REGION_CONFIG_OPTIONS`, also when compiled to ES5. */
const SETTING =
  /\bconfig\??\.(\w+)[^,]*?\bloadNodeConfig\([^)]*?\b(NODE_\w+|node[A-Z]\w+)/g;
/** The credential providers that need no file, process or metadata service. */
const PORTABLE_PROVIDER =
  /^from(?:CognitoIdentity(?:Pool)?|Env|Http|NodeProviderChain|TemporaryCredentials|WebToken)$/;
const PATCHED_PACKAGE = /^@aws-sdk\/(client-|credential-provider)/;

const DEFAULT_CHAIN = `import { fromEnv } from "@aws-sdk/credential-provider-env";
    export const defaultProvider = wasmfnAws.credentialChain(fromEnv);`;
const STS_REGION =
  'export const stsRegionDefaultResolver = () => async () => process.env.AWS_REGION ?? "us-east-1";';
const METADATA_REGION =
  "export const getInstanceMetadataRegion = wasmfnAws.getInstanceMetadataRegion;";
const ASSUME_ROLE = `import { fromNodeProviderChain } from "./fromNodeProviderChain";
    import { fromTemporaryCredentials as assumeRole } from "./fromTemporaryCredentials.base";
    export const fromTemporaryCredentials = (options) =>
      assumeRole(options, fromNodeProviderChain, async () => process.env.AWS_REGION);`;

/** @type {[RegExp, Patch | string][]} A string replaces the file. */
const PATCHES = [
  [REQUIRED.clientConfig, patchClientConfig],
  [REQUIRED.endpoint, useNodeVersion],
  [REQUIRED.retryRules, patchRetryRules],
  [REQUIRED.body, patchBody],
  [REQUIRED.defaultChain, DEFAULT_CHAIN],
  [REQUIRED.webIdentity, denyTokenFile],
  [REQUIRED.httpProvider, patchHttpProvider],
  [REQUIRED.provider, denyUnlessPortable],
  // Only some releases load these files.
  [
    sdkFile("credential-providers/dist-es/index.(browser|web)"),
    exportAllProviders,
  ],
  [namedFile("getEndpointUrlConfig"), removeProfileImport],
  [namedFile("stsRegionDefaultResolver.browser"), STS_REGION],
  [namedFile("getInstanceMetadataRegion"), METADATA_REGION],
  [namedFile("clock-skew-defaults.browser"), useNodeVersion],
  [namedFile("xml-parser.browser"), avoidDomParser],
  [namedFile("fromTemporaryCredentials.browser"), ASSUME_ROLE],
];

/** @type {import("esbuild").Plugin} */
export const awsSdk = {
  name: "aws-sdk",
  setup(build) {
    // The checks also bundle the project as Node.js loads it.
    if (build.initialOptions.platform === "node") return;
    // Only the ES modules have a browser version.
    build.onResolve({ filter: PATCHED_PACKAGE }, async (request) => {
      if (request.kind !== "require-call") return undefined;
      const result = await build.resolve(request.path, {
        kind: "import-statement",
        resolveDir: request.resolveDir,
      });
      return path.isAbsolute(result.path) ? result : undefined;
    });
    for (const [filter, patch] of PATCHES)
      build.onLoad({ filter, namespace: "file" }, async ({ path: file }) => {
        try {
          const code = typeof patch === "string" ? patch : await patch(file);
          return { contents: `${code}\n${GUEST_IMPORT}` };
        } catch (error) {
          return { errors: [unknownLayout(file, Object(error).message)] };
        }
      });
    build.onEnd(({ metafile }) =>
      findUnpatchedPackages(metafile?.inputs ?? {}),
    );
  },
};

/** @type {Patch} */
async function patchClientConfig(file) {
  const node = await readNodeVersion(file);
  const settings = await findSettings(node, path.dirname(file));
  const imports = settings.map(
    ({ option, selector, from }) =>
      `import { ${selector} as ${option}Selector } from ${JSON.stringify(from)};`,
  );
  const signingName = /fromEnvSigningName\(\{ signingName: (".+?")/.exec(node);
  const hasChain = node.includes("credentialDefaultProvider:");
  return `${await renameExport(file, "getRuntimeConfig")}
    ${imports.join("")}
    ${hasChain ? 'import { defaultProvider } from "@aws-sdk/credential-provider-node";' : "let defaultProvider;"}
    export const getRuntimeConfig = /* @__PURE__ */ wasmfnAws.withVariables(browserVersion, {
      selectors: { ${settings.map(({ option }) => `${option}: ${option}Selector`).join()} },
      defaultProvider,
      hasToken: ${node.includes('"@aws-sdk/token-providers"')},
      signingName: ${signingName?.[1]},
    });`;
}

/**
 * A selector reads one setting from the variables. The browser's entry points have placeholders instead, so this
 * bundles the selectors for Node.js to find the files that define them.
 *
 * @param {string} code a client's configuration for Node.js
 * @param {string} resolveDir its folder
 * @returns {Promise<{ option: string, selector: string, from: string }[]>}
 */
async function findSettings(code, resolveDir) {
  const settings = [...code.matchAll(SETTING)];
  if (settings.length !== code.match(/\bloadNodeConfig\(/g)?.length)
    throw new Error("its settings for Node.js were not recognized");
  const exports = settings.map(([, option, selector]) => {
    const from = new RegExp(`\\b${selector}\\b[^}]*} from (".+?")`).exec(code);
    return `export { ${selector} as ${option} } from ${from?.[1]};`;
  });
  const { code: bundle, metafile } = await buildInMemory({
    stdin: { contents: exports.join("\n"), resolveDir },
    format: "esm",
    mainFields: ["module", "main"],
  });
  const sections = sectionsOf(bundle, metafile);
  return settings.map(([, option = "", selector = ""]) => {
    const section = sections.find((each) =>
      each.code.includes(` ${selector} = {`),
    );
    if (section === undefined) throw new Error(`${selector} was not found`);
    return { option, selector, from: path.resolve(section.file) };
  });
}

/** @type {Patch} */
async function useNodeVersion(file) {
  const code = await readNodeVersion(file);
  const loader = "const loadConfig = wasmfnAws.loadConfig;";
  return replace(code, /^import \{ loadConfig \} .*/m, loader);
}

/**
 * The file needs this import only for profiles, and it would add the package that reads their files.
 *
 * @type {Patch}
 */
async function removeProfileImport(file) {
  const code = await readSource(file);
  return code.replace(/^import \{ CONFIG_PREFIX_SEPARATOR \} .*/m, "");
}

/**
 * Some releases parse the responses of STS, S3 and other services with the browser's DOM.
 *
 * @type {Patch}
 */
async function avoidDomParser(file) {
  const code = await readSource(file);
  return code.includes("DOMParser") ? readNodeVersion(file) : code;
}

/**
 * The SDK retries a failed connection by its error code, which a module's `fetch` does not know.
 *
 * @type {Patch}
 */
async function patchRetryRules(file) {
  return `${await renameExport(file, "isTransientError")}
    export const isTransientError = (error, depth) =>
      (error instanceof TypeError && error.message === "fetch failed") || browserVersion(error, depth);`;
}

/** @type {Patch} */
async function patchBody(file) {
  return `${await renameExport(file, "sdkStreamMixin")}
    import { withNodeMethods } from ${JSON.stringify(BODY_FILE)};
    export const sdkStreamMixin = (stream) => withNodeMethods(browserVersion(stream));`;
}

/** @type {Patch} */
async function exportAllProviders(file) {
  const browser = await readSource(file);
  const node = await readNodeVersion(file);
  return node.replaceAll(/\.\/\w+(?=")/g, (name) =>
    browser.includes(`${name}.browser`) ? `${name}.browser` : name,
  );
}

/** @type {Patch} */
async function patchHttpProvider(file) {
  return `${await renameExport(file, "fromHttp")}
    export const fromHttp = (options) =>
      options?.credentialsFullUri ? browserVersion(options) : wasmfnAws.deniedProvider("container credentials");`;
}

/** @type {Patch} */
async function denyUnlessPortable(file) {
  const name = path.basename(file, ".js");
  if (PORTABLE_PROVIDER.test(name)) return readSource(file);
  return deniedExport(name);
}

/** @type {Patch} */
async function denyTokenFile(file) {
  const line = /^export .*\/fromTokenFile\b.*/m;
  return replace(await readSource(file), line, deniedExport("fromTokenFile"));
}

/**
 * @param {string} name of a credential provider
 * @returns {string}
 */
function deniedExport(name) {
  return `export const ${name} = () => wasmfnAws.deniedProvider("${name}()");`;
}

/**
 * @param {string} file
 * @param {string} name
 * @returns {Promise<string>} the file's code, in which that export is the local `browserVersion`
 */
async function renameExport(file, name) {
  const code = await readSource(file);
  const declaration = new RegExp(
    `^export (const|var|function) ${name}\\b`,
    "m",
  );
  return replace(code, declaration, "$1 browserVersion");
}

/**
 * @param {string} code
 * @param {RegExp} pattern
 * @param {string} replacement
 * @returns {string}
 */
function replace(code, pattern, replacement) {
  if (!pattern.test(code)) throw new Error(`no line matches ${pattern}`);
  return code.replace(pattern, replacement);
}

/**
 * @param {string} file a browser version
 * @returns {Promise<string>}
 */
function readNodeVersion(file) {
  return readSource(file.replace(/\.\w+\.js$/, ".js"));
}
