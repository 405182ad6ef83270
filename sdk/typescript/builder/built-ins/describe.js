/**
 * Usage: node describe.js <built-in module>...
 *
 * Prints the members of each module as JSON. It is a separate process, because loading some modules has side effects.
 */

/** @import { Shape } from "../unsupported.js" */

/** As in `dns.promises.lookup`. */
const MAX_DEPTH = 2;
const IDENTIFIER = /^[\w$]+$/;

const shapes = process.argv
  .slice(2)
  .map((name) => [name, describe(process.getBuiltinModule(`node:${name}`), 0)]);
process.stdout.write(JSON.stringify(Object.fromEntries(shapes)));

/**
 * @param {any} value
 * @param {number} depth
 * @returns {Shape}
 */
function describe(value, depth) {
  const members = depth < MAX_DEPTH ? membersOf(value, depth) : {};
  if (typeof value === "function")
    return { members, methods: methodsOf(value.prototype) };
  const hasFunctions = Object.values(members).some((each) => each?.methods);
  return hasFunctions || depth === 0 ? { members } : null;
}

/**
 * @param {any} value
 * @param {number} depth
 * @returns {Record<string, Shape>}
 */
function membersOf(value, depth) {
  /** @type {Record<string, Shape>} */
  const members = {};
  for (const name in Object(value))
    if (IDENTIFIER.test(name) && value[name] !== undefined)
      members[name] = describe(value[name], depth + 1);
  return members;
}

/**
 * @param {object | null | undefined} prototype
 * @returns {string[]} with the inherited ones
 */
function methodsOf(prototype) {
  if (!prototype || prototype === Object.prototype) return [];
  const own = Object.entries(Object.getOwnPropertyDescriptors(prototype))
    .filter(([, { value }]) => typeof value === "function")
    .map(([name]) => name)
    .filter((name) => name !== "constructor");
  return [...own, ...methodsOf(Object.getPrototypeOf(prototype))];
}
