/** `node:path`, as on Linux. The package is a port of the code of Node.js, without its error codes. */
import * as port from "path-unified/posix";

import { noWorkingDirectory, validateType } from "./internal/errors.js";

export const { sep, delimiter, toNamespacedPath } = port;
export const dirname = validating(port.dirname);
export const extname = validating(port.extname);
export const isAbsolute = validating(port.isAbsolute);
export const normalize = validating(port.normalize);
export const parse = validating(port.parse);

/**
 * @param {string} path
 * @param {string} [suffix]
 * @returns {string}
 */
export function basename(path, suffix = "") {
  validateType(path, "path", "string");
  validateType(suffix, "suffix", "string");
  return port.basename(path, suffix);
}

/**
 * @param {object} parts
 * @returns {string}
 */
export function format(parts) {
  validateType(parts, "pathObject", "object");
  return port.format(parts);
}

/**
 * @param {string[]} paths
 * @returns {string}
 */
export function join(...paths) {
  for (const path of paths) validateType(path, "path", "string");
  return port.join(...paths);
}

/**
 * @param {string[]} paths
 * @returns {string}
 */
export function resolve(...paths) {
  if (!paths.findLast(isAbsolute)) throw noWorkingDirectory("path.resolve()");
  return port.resolve(...paths);
}

/**
 * @param {string} from
 * @param {string} to
 * @returns {string}
 */
export function relative(from, to) {
  // The working directory cancels out if both paths start at the same directory.
  if (startOf(from) !== startOf(to))
    throw noWorkingDirectory("path.relative()");
  return port.relative(`/${from}`, `/${to}`);
}

export const posix = {
  basename,
  delimiter,
  dirname,
  extname,
  format,
  isAbsolute,
  join,
  normalize,
  parse,
  relative,
  resolve,
  sep,
  toNamespacedPath,
};
Object.assign(posix, { posix });
export default posix;

/**
 * @param {string} path
 * @returns {string | undefined} the root, or the leading `../` segments
 */
function startOf(path) {
  return /^\/|^(?:\.\.\/)*/.exec(`${normalize(path)}/`)?.[0];
}

/**
 * @template T
 * @param {(path: string) => T} operation
 * @returns {(path: string) => T}
 */
function validating(operation) {
  return (path) => {
    validateType(path, "path", "string");
    return operation(path);
  };
}
