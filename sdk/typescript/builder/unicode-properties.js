/**
 * The engine has no Unicode data for `\p{…}` in regular expressions. This file adds the properties that a bundle
 * mentions, with the data of the Node.js that runs the build. parity/regexp.js uses them.
 */
import { attempt } from "./project.js";
import { nodesIn, parse } from "./syntax.js";

const PROPERTY = /\\[pP]\{([\w=]+)\}/g;
const LAST_CODE_POINT = 0x10ffff;
const FIRST_LOW_SURROGATE = 0xdc00;

/**
 * Rewrites the bundle, and keeps every line and column.
 *
 * @param {string} code
 * @returns {{ code: string, properties: ReturnType<typeof describeProperties> }}
 */
export function withUnicodeProperties(code) {
  const names = new Set(
    Array.from(code.matchAll(PROPERTY), ([, name = ""]) => name),
  );
  if (names.size === 0) return { code, properties: [] };
  return { code: replaceLiterals(code), properties: describeProperties(names) };
}

/**
 * The engine refuses to parse a literal with a property. This replaces each with a call of a hoisted function, which
 * uses the constructor.
 *
 * @param {string} code
 * @returns {string}
 */
function replaceLiterals(code) {
  const literals = nodesIn(parse(code).program).filter(
    ({ regex }) =>
      /[uv]/.test(regex?.flags ?? "") && regex.pattern.search(PROPERTY) >= 0,
  );
  let rewritten = code;
  let count = 0;
  for (const { start, end, regex } of literals) {
    // The shortest literal has 8 characters.
    let name;
    do name = `$u${(count++).toString(36)}`;
    while (code.includes(name));
    const args = JSON.stringify([regex.pattern, regex.flags]).slice(1, -1);
    rewritten =
      rewritten.slice(0, start) +
      `${name}()`.padEnd(end - start) +
      rewritten.slice(end) +
      `function ${name}() { return new globalThis.RegExp(${args}); }\n`;
  }
  return rewritten;
}

/**
 * @param {Set<string>} names may include text that only looks like a property
 * @returns {[string, { ranges: string, complement: string }][]}
 */
function describeProperties(names) {
  // In one string, the last high surrogate and the first low one would form a pair.
  const texts = [
    allCharacters(0, FIRST_LOW_SURROGATE - 1),
    allCharacters(FIRST_LOW_SURROGATE, LAST_CODE_POINT),
  ];
  return [...names].filter(isCharacterProperty).map((name) => [
    name,
    {
      ranges: texts.map((text) => rangesOf(`\\p{${name}}`, text)).join(""),
      complement: texts.map((text) => rangesOf(`\\P{${name}}`, text)).join(""),
    },
  ]);
}

/**
 * @param {string} name
 * @returns {boolean} false for an unknown name, and for a property of strings, such as RGI_Emoji
 */
function isCharacterProperty(name) {
  return attempt(() => new RegExp(`\\p{${name}}`, "u").unicode, false);
}

/**
 * @param {number} first
 * @param {number} last
 * @returns {string}
 */
function allCharacters(first, last) {
  let text = "";
  for (let code = first; code <= last; code++)
    text += String.fromCodePoint(code);
  return text;
}

/**
 * @param {string} escape matches one character
 * @param {string} text consecutive code points
 * @returns {string} the content of an equivalent character class
 */
function rangesOf(escape, text) {
  let ranges = "";
  for (const [match] of text.matchAll(new RegExp(`${escape}+`, "gu"))) {
    const first = match.codePointAt(0);
    const last = [...match.slice(-2)].at(-1)?.codePointAt(0);
    ranges += `\\u{${first?.toString(16)}}-\\u{${last?.toString(16)}}`;
  }
  return ranges;
}
