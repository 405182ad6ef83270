/**
 * Node.js generates the message of a failed assertion from the source file or from a diff, in a way that changes with
 * its version. Reading such a message is a denial. Catching the error and reading its other properties is not.
 */
import { deny } from "../../denials.js";
import { callersOf } from "../../origin.js";
import { validateType } from "./errors.js";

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
    if (message === undefined || message === null) denyMessage(this);
  }

  toString() {
    return `${this.name} [${this.code}]: ${this.message}`;
  }
}

/**
 * @param {Failure} failure
 * @returns {Error} the message itself, if it is an Error
 */
export function errorFor(failure) {
  return failure.message instanceof Error
    ? failure.message
    : new AssertionError(failure);
}

/**
 * @param {AssertionError} error
 * @returns {void}
 */
function denyMessage(error) {
  const { message } = error;
  const origin = new Error();
  Object.defineProperty(error, "message", {
    get() {
      const reason = `${message}, and a module cannot generate AssertionError.message: pass a message to the assertion`;
      deny("apis", reason, callersOf(origin));
      return message;
    },
    set(value) {
      Object.defineProperty(error, "message", { value, writable: true });
    },
  });
}
