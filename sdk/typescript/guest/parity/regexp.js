/**
 * Adds Unicode property escapes to regular expressions, by replacing each with the ranges of its characters. The
 * build includes the properties that the bundle mentions; see ../unicode-properties.js.
 */
import { deny } from "../denials.js";
import { properties } from "../origin.js";
import { wrapConstructor } from "./wrap.js";

const PROPERTIES = new Map(properties);
const HAS_PROPERTY = /\\[pP]\{/;
/** A property escape, any other escape, or a bracket. */
const TOKEN = /\\([pP])\{([^}]*)\}|\\[^]|[[\]]/g;

const Original = RegExp;
/**
 * Copying a regular expression is much cheaper than parsing its expanded pattern again.
 *
 * @type {Map<string, RegExp>}
 */
const templates = new Map();

wrapConstructor("RegExp", (create, args) => {
  let [pattern, flags] = args;
  if (pattern instanceof Original && Object.hasOwn(pattern, "source")) {
    flags ??= pattern.flags;
    pattern = pattern.source;
  }
  if (typeof pattern !== "string" || typeof flags !== "string")
    return create([pattern, flags]);
  if (!HAS_PROPERTY.test(pattern) || !/[uv]/.test(flags))
    return create([pattern, flags]);

  const key = `${flags}/${pattern}`;
  const template =
    templates.get(key) ?? new Original(expand(pattern, flags), flags);
  templates.set(key, template);
  // Libraries copy `source` into schemas and messages. As in a literal, its slashes are escaped.
  const value = pattern.replace(/\\[^]|\[(?:\\[^]|[^\\\]])*\]|\//g, (token) =>
    token === "/" ? "\\/" : token,
  );
  return Object.defineProperty(create([template]), "source", { value });
});

// The engine's fast `split` requires its own constructor.
Object.defineProperty(RegExp, Symbol.species, {
  get() {
    return this === RegExp ? Original : this;
  },
});

/**
 * @param {string} pattern
 * @param {string} flags with `u` or `v`
 * @returns {string}
 */
function expand(pattern, flags) {
  const hasNestedClasses = flags.includes("v");
  let isInClass = false;
  return pattern.replace(TOKEN, (token, letter, name) => {
    if (token === "[" || token === "]") isInClass = token === "[";
    if (letter === undefined) return token;
    const property = PROPERTIES.get(name);
    if (property === undefined) {
      deny(
        "apis",
        "a regular expression has a Unicode property that the module does not include: mention the property in the source code",
      );
      throw new SyntaxError(
        `unsupported Unicode property ${token} in /${pattern}/${flags}: expected a character property that the source code mentions, because a module includes only those (${[...PROPERTIES.keys()].join(", ") || "none"})`,
      );
    }
    if (hasNestedClasses)
      return `[${letter === "P" ? "^" : ""}${property.ranges}]`;
    const ranges = letter === "P" ? property.complement : property.ranges;
    return isInClass ? ranges : `[${ranges}]`;
  });
}
