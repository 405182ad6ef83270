/** The deep comparisons of `assert` and `util`. */
import { viewOf } from "./bytes.js";
import { unsupported } from "./errors.js";
import { opaqueClassOf } from "./opaque.js";

/**
 * @typedef {object} Comparison
 * @property {boolean} isStrict
 * @property {boolean} comparesClasses
 * @property {[object, object][]} ancestors the pairs that are being compared, to detect cycles
 */

/**
 * @param {unknown} a
 * @param {unknown} b
 * @param {unknown} [skipPrototype]
 * @returns {boolean}
 */
export function isDeepStrictEqual(a, b, skipPrototype) {
  const comparesClasses = !skipPrototype;
  return equal(a, b, { isStrict: true, comparesClasses, ancestors: [] });
}

/**
 * @param {unknown} a
 * @param {unknown} b
 * @returns {boolean}
 */
export function isDeepLooseEqual(a, b) {
  return equal(a, b, {
    isStrict: false,
    comparesClasses: false,
    ancestors: [],
  });
}

/**
 * @param {unknown} a
 * @param {unknown} b
 * @returns {boolean}
 */
export function isLooseEqual(a, b) {
  // eslint-disable-next-line eqeqeq -- the legacy assertions are defined by this operator
  return a == b || Object.is(a, b);
}

/**
 * @param {unknown} value
 * @returns {boolean}
 */
export function isObject(value) {
  return typeof value === "object" && value !== null;
}

/**
 * @param {any} a
 * @param {any} b
 * @param {Comparison} comparison
 * @returns {boolean}
 */
function equal(a, b, comparison) {
  const { isStrict, comparesClasses, ancestors } = comparison;
  if (Object.is(a, b)) return true;
  if (isObject(a) !== isObject(b)) return false;
  if (!isObject(a)) return !isStrict && isLooseEqual(a, b);
  if (comparesClasses && !hasSameClass(a, b)) return false;
  const { toString } = Object.prototype;
  if (toString.call(a) !== toString.call(b)) return false;
  // The engine's web classes have no type tag.
  if (!comparesClasses && opaqueClassOf(a) !== opaqueClassOf(b)) return false;

  const isCycleOfA = ancestors.some(([left]) => left === a);
  const isCycleOfB = ancestors.some(([, right]) => right === b);
  if (isCycleOfA || isCycleOfB) return isCycleOfA && isCycleOfB;
  ancestors.push([a, b]);
  const result =
    equalState(a, b, comparison) && equalProperties(a, b, comparison);
  ancestors.pop();
  return result;
}

/**
 * @param {object} a
 * @param {object} b
 * @returns {boolean}
 */
function hasSameClass(a, b) {
  return a.constructor === undefined || Object.hasOwn(a, "constructor")
    ? Object.getPrototypeOf(a) === Object.getPrototypeOf(b)
    : a.constructor === b.constructor;
}

/**
 * Compares what is not stored in enumerable properties.
 *
 * @param {any} a
 * @param {any} b has the same type tag
 * @param {Comparison} comparison
 * @returns {boolean}
 */
function equalState(a, b, comparison) {
  /** @type {(...keys: string[]) => boolean} */
  const equalIn = (...keys) =>
    keys.every((key) => equal(Object(a)[key], b[key], comparison));

  if (Array.isArray(a)) return a.length === b.length;
  if (Object.getPrototypeOf(a) === Object.prototype) return true;
  if (a instanceof RegExp) return equalIn("source", "flags", "lastIndex");
  if (a instanceof Error)
    return (
      Object.hasOwn(a, "cause") === Object.hasOwn(b, "cause") &&
      equalIn("name", "message", "cause", "errors")
    );
  if (a instanceof URL) return equalIn("href");
  if (a instanceof Map || a instanceof Set)
    return equalEntries(a, b, comparison);
  if (a instanceof WeakMap || a instanceof WeakSet) return false;
  if (a instanceof ArrayBuffer || a instanceof DataView)
    return equal(viewOf(a, "a"), viewOf(b, "b"), comparison);
  for (const Class of [Date, BigInt, Boolean, Number, String, Symbol]) {
    /** @type {() => unknown} */
    const valueOf = Class.prototype.valueOf;
    if (a instanceof Class) return Object.is(valueOf.call(a), valueOf.call(b));
  }
  const opaqueClass = opaqueClassOf(a);
  if (opaqueClass === undefined) return true;
  throw unsupported(
    `a deep comparison of ${opaqueClass} objects`,
    "compare their data",
  );
}

/**
 * @param {any} a
 * @param {any} b
 * @param {Comparison} comparison
 * @returns {boolean}
 */
function equalProperties(a, b, comparison) {
  const { propertyIsEnumerable } = Object.prototype;
  const keysOf = (/** @type {object} */ value) =>
    comparison.isStrict
      ? Reflect.ownKeys(value).filter(propertyIsEnumerable, value)
      : Object.keys(value);
  const keys = keysOf(a);
  if (keys.length !== keysOf(b).length) return false;
  for (const key of keys)
    if (
      !propertyIsEnumerable.call(b, key) ||
      !equal(a[key], b[key], comparison)
    )
      return false;
  return true;
}

/**
 * @param {any} a a Map or Set
 * @param {any} b
 * @param {Comparison} comparison
 * @returns {boolean}
 */
function equalEntries(a, b, comparison) {
  // Loose equality is not transitive, so the result would depend on the order of matching.
  if (!comparison.isStrict)
    throw unsupported(
      "assert.deepEqual() of a Map or Set",
      "use deepStrictEqual()",
    );
  if (a.size !== b.size) return false;
  /** @type {(keyOfA: unknown, keyOfB: unknown) => boolean} */
  const equalValues = (keyOfA, keyOfB) =>
    a instanceof Set || equal(a.get(keyOfA), b.get(keyOfB), comparison);
  const unmatched = [...b.keys()].filter(isObject);
  return [...a.keys()].every((key) => {
    if (!isObject(key)) return b.has(key) && equalValues(key, key);
    const index = unmatched.findIndex(
      (other) => equal(key, other, comparison) && equalValues(key, other),
    );
    if (index < 0) return false;
    unmatched.splice(index, 1);
    return true;
  });
}
