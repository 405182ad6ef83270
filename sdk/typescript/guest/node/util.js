/** The common functions of `node:util`. */
import { denyMembers } from "../unsupported.js";
import {
  codedError,
  invalidType,
  unsupported,
  validateType,
} from "./internal/errors.js";
import {
  setImmediate as immediate,
  setTimeout as timeout,
} from "./timers-promises.js";
import * as typeChecks from "./util-types.js";

export { isDeepStrictEqual } from "./internal/deep-equal.js";
export {
  format,
  formatWithOptions,
  inspect,
  stripVTControlCharacters,
} from "./internal/inspect.js";
export { debuglog as debug };

const PROMISIFIED = Symbol.for("nodejs.util.promisify.custom");

/** The codes or functions whose deprecation warning has been printed. */
const warned = new Set();

export const { TextDecoder, TextEncoder } = globalThis;
export const { isArray } = Array;
export const types = /* @__PURE__ */ denyMembers(
  /* @__PURE__ */ Object.assign({}, typeChecks),
  "util.types",
  [
    "isCryptoKey",
    "isEventTarget",
    "isExternal",
    "isKeyObject",
    "isModuleNamespaceObject",
    "isProxy",
  ],
);

/**
 * @param {Function} original
 * @returns {Function}
 */
export function promisify(original) {
  validateType(original, "original", "function");
  const result =
    customPromisified(original) || copyProperties(original, promisified);
  validateType(result, "util.promisify.custom", "function");
  return Object.defineProperty(result, PROMISIFIED, {
    value: result,
    configurable: true,
  });

  /** @type {(this: unknown, ...args: unknown[]) => Promise<unknown>} */
  function promisified(...args) {
    return new Promise((resolve, reject) => {
      /** @type {(error: unknown, value: unknown) => void} */
      const callback = (error, value) =>
        error ? reject(error) : resolve(value);
      original.call(this, ...args, callback);
    });
  }
}
promisify.custom = PROMISIFIED;

/**
 * @param {Function} original
 * @returns {Function}
 */
export function callbackify(original) {
  validateType(original, "original", "function");
  return Object.defineProperties(copyProperties(original, callbackified), {
    length: { value: original.length + 1 },
    name: { value: `${original.name}Callbackified` },
  });

  /** @type {(this: unknown, ...args: any[]) => void} */
  function callbackified(...args) {
    validateType(args.at(-1), "callback", "function");
    const callback = args.pop().bind(this);
    /** @type {Promise<unknown>} */
    const promise = original.apply(this, args);
    promise.then(
      (value) => process.nextTick(callback, null, value),
      (reason) => process.nextTick(callback, reason || falsyRejection(reason)),
    );
  }
}

/**
 * @param {Function} Class
 * @param {Function} Parent
 * @returns {void}
 */
export function inherits(Class, Parent) {
  if (Class === undefined || Class === null)
    throw invalidType("ctor", "a constructor");
  if (Parent?.prototype === undefined)
    throw invalidType("superCtor", "a constructor");
  Object.defineProperty(Class, "super_", {
    value: Parent,
    writable: true,
    configurable: true,
  });
  Object.setPrototypeOf(Class.prototype, Parent.prototype);
}

/**
 * @param {Function} original
 * @param {string} message
 * @param {string} [code]
 * @returns {Function}
 */
export function deprecate(original, message, code) {
  if (code !== undefined) validateType(code, "code", "string");
  if (original.prototype) deprecated.prototype = original.prototype;
  Object.defineProperty(deprecated, "length", { value: original.length });
  return Object.setPrototypeOf(deprecated, original);

  /** @type {(this: unknown, ...args: unknown[]) => unknown} */
  function deprecated(...args) {
    if (!warned.has(code ?? deprecated))
      console.warn(`${code ? `[${code}] ` : ""}DeprecationWarning: ${message}`);
    warned.add(code ?? deprecated);
    return new.target
      ? Reflect.construct(original, args, new.target)
      : original.apply(this, args);
  }
}

/**
 * @param {string} _section
 * @param {(log: Function) => void} [onFirstUse]
 * @returns {Function} a disabled logger, as in Node.js without NODE_DEBUG
 */
export function debuglog(_section, onFirstUse) {
  const isEnabled = () => {
    if (process.env.NODE_DEBUG)
      throw unsupported(
        "util.debuglog() with NODE_DEBUG",
        "do not set the variable",
      );
    return false;
  };
  const log = () => {
    isEnabled();
    const callback = onFirstUse;
    onFirstUse = undefined;
    if (typeof callback === "function") callback(log);
  };
  return Object.defineProperty(log, "enabled", {
    get: isEnabled,
    enumerable: true,
  });
}

/**
 * @param {unknown} value
 * @returns {string}
 */
export function toUSVString(value) {
  return Object(`${value}`).toWellFormed();
}

/**
 * @param {Function} original
 * @returns {Function | undefined}
 */
function customPromisified(original) {
  if (original === setTimeout) return timeout;
  if (original === setImmediate) return immediate;
  return Reflect.get(original, PROMISIFIED);
}

/**
 * @param {Function} source
 * @param {Function} target
 * @returns {Function}
 */
function copyProperties(source, target) {
  return Object.defineProperties(
    target,
    Object.getOwnPropertyDescriptors(source),
  );
}

/**
 * @param {unknown} reason
 * @returns {Error}
 */
function falsyRejection(reason) {
  const error = codedError(
    Error,
    "ERR_FALSY_VALUE_REJECTION",
    "Promise was rejected with falsy value",
  );
  return Object.assign(error, { reason });
}
