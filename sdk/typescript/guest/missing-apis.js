/** The APIs of Node.js that a module lacks. The module looks for them in error messages, and the build in sources. */

/** @import { Feature } from "./denials.js" */
/**
 * @typedef {object} MissingApi
 * @property {RegExp} pattern matches an expression
 * @property {Feature} feature
 * @property {string} remedy
 * @property {boolean} [isProbed] whether libraries try it to detect their platform, and work equally without it
 */

export const SUPPORTED_APIS =
  "use only the APIs in docs/typescript.md#built-in-modules";

/** @type {MissingApi[]} */
export const MISSING_APIS = [
  {
    pattern: /\bIntl\b|\.normalize\b/,
    feature: "apis",
    remedy: "use a library that includes its own locale and Unicode data",
  },
  {
    pattern: /\b(?:Temporal|toTemporalInstant)\b/,
    feature: "apis",
    remedy: "use Date, or a library such as date-fns",
    isProbed: true,
  },
  {
    pattern:
      /\b(?:encrypt|decrypt|deriveBits|(?:generate|derive|export|wrap|unwrap)Key|(?:en|de)capsulate(?:Bits|Key))\b|\b(?:subtle\.getPublicKey|SubtleCrypto\.supports)\b/,
    feature: "apis",
    remedy: "its Web Crypto is partial, so use a JavaScript library",
  },
  {
    // A package's `browser` field can replace `fs` with an empty object.
    pattern:
      /\b(?:__dirname|__filename|(?:__)?require\.resolve|loadEnvFile|(?:readFile|writeFile|readdir|exists|stat)Sync|fs\d*\.(?:readFile|promises))\b/,
    feature: "files",
    remedy: "read data files with node:fs, in the function's own code",
    isProbed: true,
  },
  {
    pattern:
      /\b(?:SharedArrayBuffer|Atomics|BroadcastChannel|Message(?:Channel|Port|Event))\b/,
    feature: "threads",
    remedy: "use promises",
    isProbed: true,
  },
  {
    pattern: /\b(?:WebSocket|CloseEvent)\b/,
    feature: "sockets",
    remedy: "use fetch",
    isProbed: true,
  },
  {
    // The bundler names the default import `process_default`.
    pattern:
      /\bprocess(?:_default)?\.(?!(?:env|argv|nextTick|exit|abort)\b)\w+|\b(?:cwd|hrtime|uptime|memoryUsage|emitWarning|getBuiltinModule)$/,
    feature: "apis",
    remedy: "its process has only env, argv, nextTick, exit and abort",
    isProbed: true,
  },
  {
    pattern:
      /\b(?:WebAssembly|[Nn]avigator|sessionStorage|ErrorEvent|QuotaExceededError|URLPattern|Text(?:En|De)coderStream|Performance(?:Observer|Entry|Mark|Measure)|(?:Transform|Writable)StreamDefault\w+)\b/,
    feature: "apis",
    remedy: SUPPORTED_APIS,
    isProbed: true,
  },
  {
    pattern:
      /\b(?:performance\.(?!now\b|timeOrigin\b)\w+|Response\.error|ReadableStream\.from|console\.Console|copyBytesFrom|textStream|import_\w*buffer\d*\.\w+|(?:read|write)BigUint64[BL]E)\b|\.(?:unref|hasRef)\b/,
    feature: "apis",
    remedy: SUPPORTED_APIS,
    isProbed: true,
  },
];

/** @type {[RegExp, Feature][]} */
const IMPORT_FEATURES = [
  [/^(?:[./]|file:|fs(?:\/|$))/, "files"],
  [/^(?:net|tls|dgram|dns|https?|http2)(?:\/|$)/, "sockets"],
  [/^(?:child_process|cluster)$/, "processes"],
  [/^worker_threads$/, "threads"],
  [/^@kubernetes\/client-node$/, "kubernetes"],
];

/**
 * @param {string} name of a built-in module, package or file that a module cannot load
 * @returns {Feature}
 */
export function featureOfImport(name) {
  const bare = name.replace(/^node:/, "");
  return IMPORT_FEATURES.find(([names]) => names.test(bare))?.[1] ?? "apis";
}

/**
 * @param {string} name of a built-in module
 * @returns {string}
 */
export function remedyForImport(name) {
  return featureOfImport(name) === "sockets" ? "use fetch" : SUPPORTED_APIS;
}
