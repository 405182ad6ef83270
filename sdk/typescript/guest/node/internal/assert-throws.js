/** The assertions about exceptions and rejections. */
import { AssertionError } from "./assertion-error.js";
import { isDeepStrictEqual, isObject } from "./deep-equal.js";
import {
  codedError,
  invalidType,
  invalidValue,
  validateType,
} from "./errors.js";

/** @typedef {{ operator: string, noun: string, thrown: any[] }} Outcome `thrown` is empty after a success */

/** @type {(action: Function, ...args: any[]) => void} */
export function throws(action, ...args) {
  expectError(run("throws", action), ...args);
}

/** @type {(action: Function, ...args: any[]) => void} */
export function doesNotThrow(action, ...args) {
  expectSuccess(run("doesNotThrow", action), ...args);
}

/** @type {(action: unknown, ...args: any[]) => Promise<void>} */
export async function rejects(action, ...args) {
  expectError(await settle("rejects", action), ...args);
}

/** @type {(action: unknown, ...args: any[]) => Promise<void>} */
export async function doesNotReject(action, ...args) {
  expectSuccess(await settle("doesNotReject", action), ...args);
}

/**
 * @param {string} operator
 * @param {Function} action
 * @returns {Outcome}
 */
function run(operator, action) {
  validateType(action, "fn", "function");
  const thrown = [];
  try {
    action();
  } catch (error) {
    thrown.push(error);
  }
  return { operator, noun: "exception", thrown };
}

/**
 * @param {string} operator
 * @param {any} action a promise, or a function that returns one
 * @returns {Promise<Outcome>}
 */
async function settle(operator, action) {
  const promise = typeof action === "function" ? action() : action;
  if (
    typeof promise?.then !== "function" ||
    typeof promise.catch !== "function"
  )
    throw typeof action === "function"
      ? codedError(
          TypeError,
          "ERR_INVALID_RETURN_VALUE",
          '"promiseFn" must return a promise',
        )
      : invalidType("promiseFn", "a function or promise");
  const thrown = await Promise.resolve(promise).then(
    () => [],
    (error) => [error],
  );
  return { operator, noun: "rejection", thrown };
}

/**
 * @param {Outcome} outcome
 * @param {any[]} args an optional expectation, and an optional message
 * @returns {void}
 */
function expectError({ operator, noun, thrown }, ...args) {
  const [actual] = thrown;
  const hasOnlyMessage = args.length === 1 && typeof args[0] === "string";
  const [expected, message] = hasOnlyMessage ? [undefined, ...args] : args;
  if (hasOnlyMessage && (actual?.message ?? actual) === message)
    throw codedError(
      TypeError,
      "ERR_AMBIGUOUS_ARGUMENT",
      "the assertion's message equals the error's message",
    );
  if (!["undefined", "object", "function"].includes(typeof expected))
    throw invalidType("error", "a function, RegExp or object");
  if (thrown.length === 0) {
    const name = expected?.name ? ` (${expected.name})` : "";
    const text = `Missing expected ${noun}${name}${suffixFor(message)}`;
    throw new AssertionError({ expected, operator, message: text });
  }
  if (expected && !matches(actual, expected))
    throw new AssertionError({
      actual,
      expected,
      operator,
      message: message || undefined,
    });
}

/**
 * @param {Outcome} outcome
 * @param {any[]} args an optional expectation, and an optional message
 * @returns {void}
 */
function expectSuccess({ operator, noun, thrown }, ...args) {
  if (thrown.length === 0) return;
  const [actual] = thrown;
  const [expected, message] =
    typeof args[0] === "string" ? [undefined, ...args] : args;
  if (expected && !(expected instanceof RegExp))
    validateType(expected, "expected", "function");
  if (expected && !matches(actual, expected)) throw actual;
  const text = `Got unwanted ${noun}${suffixFor(message)}\nActual message: "${actual?.message}"`;
  throw new AssertionError({ actual, expected, operator, message: text });
}

/**
 * @param {any} actual
 * @param {any} expected a RegExp, a class, a predicate, or an object with the expected properties
 * @returns {boolean}
 */
function matches(actual, expected) {
  if (expected instanceof RegExp) return expected.test(String(actual));
  if (typeof expected === "function") {
    if (expected.prototype && actual instanceof expected) return true;
    const isErrorClass = Object.prototype.isPrototypeOf.call(Error, expected);
    return !isErrorClass && expected.call({}, actual) === true;
  }
  if (!isObject(actual)) return false;
  const keys = Object.keys(expected);
  if (expected instanceof Error) keys.push("name", "message");
  if (keys.length === 0)
    throw invalidValue("error", "an object with properties");
  return keys.every((key) =>
    typeof actual[key] === "string" && expected[key] instanceof RegExp
      ? expected[key].test(actual[key])
      : key in actual && isDeepStrictEqual(actual[key], expected[key]),
  );
}

/**
 * @param {unknown} message
 * @returns {string}
 */
function suffixFor(message) {
  return message ? `: ${message}` : ".";
}
