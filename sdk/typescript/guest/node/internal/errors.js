/** Errors of the built-in modules. An argument error has the class and `code` of Node.js, but its own message. */
import { denialError } from "../../denials.js";
import { SUPPORTED_APIS } from "../../missing-apis.js";

/**
 * @param {string} api
 * @param {string} [remedy]
 * @returns {Error} a denial, already reported
 */
export function unsupported(api, remedy = SUPPORTED_APIS) {
  return denialError("apis", `a module does not support ${api}: ${remedy}`);
}

/**
 * @param {ErrorConstructor} Class
 * @param {string} code
 * @param {string} message
 * @returns {Error}
 */
export function codedError(Class, code, message) {
  return Object.assign(new Class(message), { code });
}

/**
 * @param {string} name
 * @param {string} expected
 * @returns {Error}
 */
export function invalidType(name, expected) {
  return codedError(
    TypeError,
    "ERR_INVALID_ARG_TYPE",
    `"${name}" must be ${expected}`,
  );
}

/**
 * @param {string} name
 * @param {string} expected
 * @returns {Error}
 */
export function invalidValue(name, expected) {
  return codedError(
    TypeError,
    "ERR_INVALID_ARG_VALUE",
    `"${name}" must be ${expected}`,
  );
}

/**
 * @param {unknown} value
 * @param {string} name
 * @param {"string" | "number" | "boolean" | "function" | "object"} type
 * @returns {void}
 */
export function validateType(value, name, type) {
  if (typeof value !== type || value === null || Array.isArray(value))
    throw invalidType(name, `of type ${type}`);
}

/**
 * @param {number} value
 * @param {string} name
 * @param {number} min
 * @param {number} max
 * @returns {void}
 */
export function validateRange(value, name, min, max) {
  validateType(value, name, "number");
  if (value >= min && value <= max) return;
  throw codedError(
    RangeError,
    "ERR_OUT_OF_RANGE",
    `"${name}" must be from ${min} to ${max}, but is ${value}`,
  );
}

/**
 * @param {string} api
 * @returns {Error}
 */
export function noWorkingDirectory(api) {
  return denialError(
    "files",
    `${api} of a relative path needs a working directory, and a module has none: start from import.meta.dirname`,
  );
}
