/** `node:assert`. */
import { denyMembers } from "../unsupported.js";
import {
  doesNotReject,
  doesNotThrow,
  rejects,
  throws,
} from "./internal/assert-throws.js";
import { AssertionError, errorFor } from "./internal/assertion-error.js";
import {
  isDeepLooseEqual,
  isDeepStrictEqual,
  isLooseEqual,
} from "./internal/deep-equal.js";
import { codedError, invalidType } from "./internal/errors.js";

export { AssertionError, doesNotReject, doesNotThrow, rejects, throws };

export const equal = comparing("==", isLooseEqual, true);
export const notEqual = comparing("!=", isLooseEqual, false);
export const strictEqual = comparing("strictEqual", Object.is, true);
export const notStrictEqual = comparing("notStrictEqual", Object.is, false);
export const deepEqual = comparing("deepEqual", isDeepLooseEqual, true);
export const notDeepEqual = comparing("notDeepEqual", isDeepLooseEqual, false);
export const deepStrictEqual = comparing(
  "deepStrictEqual",
  isDeepStrictEqual,
  true,
);
export const notDeepStrictEqual = comparing(
  "notDeepStrictEqual",
  isDeepStrictEqual,
  false,
);
export const match = matching("match", true);
export const doesNotMatch = matching("doesNotMatch", false);

/**
 * @param {unknown} actual
 * @param {unknown[]} message
 * @returns {void}
 */
export function ok(actual, ...message) {
  if (actual) return;
  const isGenerated = message[0] === undefined || message[0] === null;
  const failure = { actual, expected: true, operator: "==" };
  throw markedError(failure, isGenerated ? [] : message, isGenerated);
}

/**
 * @param {unknown} [message]
 * @returns {never}
 */
export function fail(message) {
  if (message instanceof Error) throw message;
  if (message === undefined)
    throw markedError({ operator: "fail" }, ["Failed"], true);
  throw new AssertionError({ operator: "fail", message });
}

/**
 * @param {any} actual
 * @returns {void}
 */
export function ifError(actual) {
  if (actual === undefined || actual === null) return;
  const message =
    typeof actual.message === "string"
      ? `ifError got unwanted exception: ${actual.message || (actual.constructor?.name ?? "")}`
      : undefined;
  const error = new AssertionError({
    actual,
    expected: null,
    operator: "ifError",
    message,
  });
  throw Object.assign(error, { generatedMessage: false });
}

/** @type {typeof ok} */
export const strict = (...args) => ok(...args);

const common = {
  AssertionError,
  deepStrictEqual,
  doesNotMatch,
  doesNotReject,
  doesNotThrow,
  fail,
  ifError,
  match,
  notDeepStrictEqual,
  notStrictEqual,
  ok,
  rejects,
  strict,
  strictEqual,
  throws,
};
Object.assign(strict, common, {
  equal: strictEqual,
  notEqual: notStrictEqual,
  deepEqual: deepStrictEqual,
  notDeepEqual: notDeepStrictEqual,
});
denyMembers(strict, "assert.strict", ["Assert", "partialDeepStrictEqual"]);

export default Object.assign(ok, common, {
  equal,
  notEqual,
  deepEqual,
  notDeepEqual,
});

/**
 * @param {string} operator
 * @param {(actual: unknown, expected: unknown) => boolean} isEqual
 * @param {boolean} expectedResult
 * @returns {(...args: unknown[]) => void}
 */
function comparing(operator, isEqual, expectedResult) {
  return (...args) => {
    if (args.length < 2)
      throw codedError(
        TypeError,
        "ERR_MISSING_ARGS",
        '"actual" and "expected" are required',
      );
    const [actual, expected, ...message] = args;
    if (isEqual(actual, expected) !== expectedResult)
      throw errorFor({ actual, expected, operator }, message);
  };
}

/**
 * @param {string} operator
 * @param {boolean} expectedResult
 * @returns {(actual: unknown, expected: unknown, ...message: unknown[]) => void}
 */
function matching(operator, expectedResult) {
  return (actual, expected, ...message) => {
    if (!(expected instanceof RegExp)) throw invalidType("regexp", "a RegExp");
    if (typeof actual !== "string" || expected.test(actual) !== expectedResult)
      throw markedError(
        { actual, expected, operator },
        message[0] ? message : [],
        message.length === 0,
      );
  };
}

/**
 * @param {import("./internal/assertion-error.js").Failure} failure
 * @param {unknown[]} message
 * @param {boolean} generatedMessage otherwise, this property is true for an empty or missing message
 * @returns {Error}
 */
function markedError(failure, message, generatedMessage) {
  const error = errorFor(failure, message);
  const isNew = error instanceof AssertionError && error !== message[0];
  return isNew ? Object.assign(error, { generatedMessage }) : error;
}
