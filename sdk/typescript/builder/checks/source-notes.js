/** Notes the project's code that can take another path in a module without any error, such as feature detection. */
import { MISSING_APIS } from "../missing-apis.js";
import { hasFallback, lineAt, readCode } from "../project.js";

/** An expression that is tested. Members of `process` are often used as plain values. */
const TESTED = [
  /\btypeof ([\w.?]+)/g,
  /\b((?:globalThis|global|process|subtle|String\.prototype)\??\.\w+)\b(?![(.])/g,
  /(\.normalize)\b(?!\()/g,
  /["'](\w+)["'] in (?:globalThis|global|crypto\.subtle)\b/g,
];

/** @type {[RegExp, import("../denials.js").Feature, string][]} */
const DIFFERENCES = [
  [
    /\bNODE_ENV\b/,
    "env",
    'NODE_ENV is always "production" in a module, even if the pod does not set it',
  ],
  [
    /\benv(?:\??\.|\[["'])(?:HOSTNAME|FUNCTION_NAME|REVISION_(?:NAME|UID)|PWD|NODE_VERSION|\w+_SERVICE_(?:HOST|PORT))\b/,
    "env",
    "a pod gets this variable automatically, but a module has it only if the step sets it",
  ],
  [/\bprocess\.argv\b/, "apis", "process.argv is empty in a module"],
  [
    /\bredirect: *["'](?:manual|error)["']/,
    "http",
    "a module applies redirect only as an option of fetch, not of new Request, which libraries such as ky use",
  ],
];

/**
 * @param {string[]} files the project's bundled files
 * @param {boolean} hasLocations whether they have `__dirname` and `__filename`
 * @returns {void}
 */
export function noteSilentDifferences(files, hasLocations) {
  const printed = new Set();
  for (const file of files.filter((each) => /\.[cm]?[jt]sx?$/.test(each))) {
    const code = readCode(file);
    for (const { index, feature, text } of differencesIn(code)) {
      if (printed.has(text) || hasFallback(feature)) continue;
      if (hasLocations && /^__(?:dir|file)name /.test(text)) continue;
      printed.add(text);
      console.warn(`note: ${file}:${lineAt(code, index)}: ${text}`);
    }
  }
}

/**
 * @param {string} code
 * @returns {Generator<{ index: number, feature: import("../denials.js").Feature, text: string }>}
 */
function* differencesIn(code) {
  const tests = TESTED.flatMap((pattern) => [...code.matchAll(pattern)]);
  for (const { 1: expression = "", index } of tests)
    for (const { pattern, feature } of MISSING_APIS) {
      const [name] = pattern.exec(expression.replaceAll("?", "")) ?? [];
      if (name === undefined) continue;
      yield { index, feature, text: `${name} is undefined in a module` };
    }
  for (const [pattern, feature, text] of DIFFERENCES) {
    const index = code.search(pattern);
    if (index !== -1) yield { index, feature, text };
  }
}
