/** Stands in for the members of Node.js built-in modules that a module lacks. Importing one works, and using it is a denial. */
import { denialError } from "./denials.js";
import { featureOfImport, remedyForImport } from "./missing-apis.js";

/**
 * Describes a value of Node.js. Only a function has `methods`, which are those of its prototype. Data, such as
 * `os.EOL`, is null.
 *
 * @typedef {{ members: { [name: string]: Shape }, methods?: string[] } | null} Shape
 */

/** Supported functions return instances of these on Node.js, so `instanceof` must not be false. */
const CLASS_OF_RESULTS = /^(?:fs\.(?:Dirent|Stats)|crypto\.(?:Hash|Hmac))$/;

/**
 * @param {string} name of a built-in module, or of a member, such as `dns.promises.lookup`
 * @param {NonNullable<Shape>} shape
 * @returns {object}
 */
export function unsupported(name, { members, methods }) {
  const value = methods === undefined ? {} : unsupportedFunction(name, methods);
  for (const [member, shape] of Object.entries(members))
    if (shape === null)
      denyMembers(value, name, [member], { enumerable: true });
    else define(value, member, unsupported(`${name}.${member}`, shape));
  return value;
}

/**
 * Defines properties whose values are unknown in a module, so reading one is a denial.
 *
 * @template {object} Owner
 * @param {Owner} owner
 * @param {string} name the owner's
 * @param {(string | symbol)[]} members
 * @param {{ enumerable?: boolean }} options if so, copying the owner is a denial too
 * @returns {Owner}
 */
export function denyMembers(owner, name, members, { enumerable = false } = {}) {
  for (const member of members)
    Object.defineProperty(owner, member, {
      configurable: true,
      enumerable,
      get: () => refuse(`${name}.${String(member)}`),
      set(value) {
        define(this, member, value);
      },
    });
  return owner;
}

/**
 * @param {{ default?: object }} supported the exports of a file in node/
 * @param {object} missing the module's other members
 * @returns {object} the module's default export, which `require` returns too
 */
export function defaultExport({ default: base, ...supported }, missing) {
  const exported = base ?? missing;
  for (const source of [supported, missing])
    for (const member of Object.keys(source)) {
      const descriptor = Object.getOwnPropertyDescriptor(source, member) ?? {};
      if (!Object.hasOwn(exported, member))
        Object.defineProperty(exported, member, descriptor);
    }
  // Without these, the output of older TypeScript compilers reads every member for `import *`.
  return Object.defineProperties(exported, {
    __esModule: { value: true },
    default: { value: exported },
  });
}

/**
 * @param {string} name starts with that of its built-in module
 * @returns {never}
 */
export function refuse(name) {
  const [module = ""] = name.split(".");
  throw denialError(
    featureOfImport(module),
    `a module has no ${name}: ${remedyForImport(module)}`,
  );
}

/**
 * @param {string} name
 * @param {string[]} methods a subclass can call them without calling the constructor
 * @returns {Function}
 */
function unsupportedFunction(name, methods) {
  /** @returns {never} */
  function denied() {
    refuse(name);
  }
  for (const method of methods) define(denied.prototype, method, denied);
  if (CLASS_OF_RESULTS.test(name))
    Object.defineProperty(denied, Symbol.hasInstance, { value: denied });
  return denied;
}

/**
 * @param {object} owner
 * @param {string | symbol} member
 * @param {unknown} value
 * @returns {void}
 */
function define(owner, member, value) {
  Object.defineProperty(owner, member, {
    configurable: true,
    enumerable: true,
    writable: true,
    value,
  });
}
