/**
 * Node.js generates the message of a failed assertion from the source file or from a diff, in a way that changes with
 * its version. Reading such a message is a denial. Catching the error and reading its other properties is not.
 */
import { deny } from "../../denials.js";
import { callersOf } from "../../origin.js";
import { codedError, invalidType, validateType } from "./errors.js";

/** @typedef {{ message?: unknown, actual?: unknown, expected?: unknown, operator?: string }} Failure */

export class AssertionError extends Error {
  /** @param {Failure} options */
  constructor(options) {
    validateType(options, "options", "object");
    const { message, actual, expected, operator } = options;
    super(String(message ?? `assertion failed (${operator})`));
    Object.defineProperty(this, "name", {
      value: "AssertionError",
      writable: true,
      configurable: true,
    });
    this.generatedMessage = !message;
    this.code = "ERR_ASSERTION";
    this.actual = actual;
    this.expected = expected;
    this.operator = operator;
    this.diff = "simple";
    if (message === undefined || message === null)
      denyMessage(this, "pass a message to the assertion");
  }

  toString() {
    return `${this.name} [${this.code}]: ${this.message}`;
  }
}

/**
 * @param {Failure} failure
 * @param {unknown[]} args the assertion's last arguments: none, a format string and its values, a function or an Error
 * @returns {Error}
 */
export function errorFor(failure, args) {
  if (args.length === 0) return new AssertionError(failure);
  const [message, ...values] = args;
  if (typeof message === "string") {
    const error = new AssertionError({ ...failure, message });
    if (values.length === 0) return error;
    // Formatting would add `inspect` to every module that has an assertion.
    denyMessage(error, "pass one string as the message");
    return Object.assign(error, { generatedMessage: false });
  }
  if (typeof message !== "function" && !(message instanceof Error))
    return invalidType("message", "a string or function");
  if (values.length > 0)
    return codedError(
      TypeError,
      "ERR_AMBIGUOUS_ARGUMENT",
      "the arguments after the message would be ignored",
    );
  if (message instanceof Error) return message;
  return new AssertionError({ ...failure, message: textOf(message, failure) });
}

/**
 * @param {Function} message
 * @param {Failure} failure
 * @returns {string | undefined} undefined if Node.js generates a message instead
 */
function textOf(message, { actual, expected }) {
  try {
    const text = message(actual, expected);
    return typeof text === "string" ? text : undefined;
  } catch {
    return undefined;
  }
}

/**
 * @param {AssertionError} error
 * @param {string} remedy
 * @returns {void}
 */
function denyMessage(error, remedy) {
  const { message } = error;
  const origin = new Error();
  Object.defineProperty(error, "message", {
    get() {
      const reason = `${message}, and a module cannot generate AssertionError.message: ${remedy}`;
      deny("apis", reason, callersOf(origin));
      return message;
    },
    set(value) {
      Object.defineProperty(error, "message", { value, writable: true });
    },
  });
}
