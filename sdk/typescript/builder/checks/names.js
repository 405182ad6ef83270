/**
 * Earlier adapters let esbuild rename classes and functions. A resource that is named after one is replaced when its
 * module is rebuilt, so this file finds the functions that may read such a name.
 *
 * It relies on esbuild's layout. The identifiers are still the earlier names, and `__name` restores those of the source.
 */
import {
  codeOfFiles,
  isAdapterPackage,
  isOwnFile,
  packageOf,
} from "../project.js";

const DEFINITIONS = [
  /(?:(?<binding>[\w$]+) = |\b)class (?!\{|extends )(?<inner>[\w$]+) .*\n\s*static \{\s*__name\(this, "(?<name>.+?)"/g,
  /\b(?<binding>[\w$]+) = class (?:\{|extends .*)\n\s*static \{\s*__name\(this, "(?<name>.+?)"/g,
  /\b__name\((?!this,)(?<binding>[\w$]+), "(?<name>.+?)"/g,
  // The name follows the function's body. esbuild resolves a collision with a number.
  /\b(?<binding>(?<name>[\w$]+?)\d+) = \/\* @__PURE__ \*\/ __name\((?=[^]*?, "\k<name>"\))/g,
];
const READS_CONSTRUCTOR_NAME = /\b(?:constructor|new\.target)\??\.name\b/;
/** Also a constructor that is stored first, and `this.name` in a static field or method. */
const MAY_READ_CLASS_NAME =
  /\.constructor\b|\bnew\.target\b|^( +)static (?:.*\n\1 )*.*\bthis\.name\b/m;
/** As in `type.name` or `({ name })`, but not in `xr.metadata.name`. */
const MAY_READ_FUNCTION_NAME =
  /(?:(?<![.\w$])(?!metadata|spec)[\w$]+|[\])])\??\.name\b|\{ name(?:: \w+)? \}\)? =/;
/** The adapter's logger brings these from the project. Like its own packages, they only compare or log names. */
const IGNORED_PACKAGES = [
  "pino",
  "pino-std-serializers",
  "quick-format-unescaped",
];

/**
 * @param {import("../data-files/locations.js").Section[]} bundle
 * @returns {void}
 */
export function noteRestoredNames(bundle) {
  const own = codeOfFiles(bundle, isOwnFile);
  const libraries = codeOfFiles(
    bundle,
    (file) =>
      !isOwnFile(file) &&
      !isAdapterPackage(file) &&
      ![undefined, ...IGNORED_PACKAGES].includes(packageOf(file)),
  );
  const readsClasses = MAY_READ_CLASS_NAME.test(own);
  const changes = [
    ...changedNames(
      own,
      own,
      readsClasses || READS_CONSTRUCTOR_NAME.test(libraries),
    ),
    ...changedNames(libraries, own, readsClasses),
  ];
  if (changes.length > 0)
    console.warn(
      `note: the function may read class or function names that earlier adapters changed: ${[...new Set(changes)].join(", ")}. A resource that is named after one would be deleted and created again, so run "function-wasm module compare" before you replace a module that an earlier adapter built.`,
    );
}

/**
 * @param {string} code has the definitions
 * @param {string} own the project's code
 * @param {boolean} readsClasses whether any instance can reveal the name of its class
 * @returns {Generator<string>} the changes that the project's code may observe
 */
function* changedNames(code, own, readsClasses) {
  const readsFunctions = MAY_READ_FUNCTION_NAME.test(own);
  const identifiers = new Set(own.split(/[^\w$]+/));
  const matches = DEFINITIONS.flatMap((pattern) => [...code.matchAll(pattern)]);
  for (const { groups = {} } of matches) {
    const { name, inner, binding = inner ?? "" } = groups;
    const earlier = inner ?? binding;
    if (earlier === name || !identifiers.has(binding)) continue;
    const either = `(?:${binding}|${earlier})`.replaceAll("$", "\\$");
    const use = `(?<![.\\w$]|__name\\(|instanceof )${either}`;
    const isClass = new RegExp(
      `${either} = class |(?:class|new) ${either}\\b`,
    ).test(code);
    const isPassed = new RegExp(`${use}(?:[,;)\\]\\n]| [}:])`).test(own);
    if (
      new RegExp(`${use}\\??\\.name\\b`).test(own) ||
      (isClass ? readsClasses || isPassed : readsFunctions && isPassed)
    )
      yield `${name} (was ${earlier})`;
  }
}
