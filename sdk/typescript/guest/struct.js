/** Converts between objects and serialized google.protobuf.Struct messages, by way of the runtime's JSON imports. */
import { structFromJson, structToJson } from "./host.js";

/** Deeper than the runtime accepts, so this only stops circular references. */
const MAX_DEPTH = 200;

/**
 * @param {Uint8Array} bytes
 * @param {string} name identifies the object in errors
 * @returns {Record<string, unknown>}
 */
export function decodeStruct(bytes, name) {
  try {
    return JSON.parse(structToJson(bytes));
  } catch (error) {
    throw conversionError(`cannot decode ${name}`, error);
  }
}

/**
 * Omits properties that are `undefined` and honours `toJSON`. Any other value that JSON cannot represent is an error.
 *
 * @param {unknown} object
 * @param {string} name identifies the object in errors
 * @returns {Uint8Array}
 */
export function encodeStruct(object, name) {
  try {
    const problem = findProblem(object, 0);
    if (problem !== undefined) throw new TypeError(describe(problem));
    return structFromJson(replaceLoneSurrogates(JSON.stringify(object)));
  } catch (error) {
    throw conversionError(`cannot encode ${name}`, error);
  }
}

/**
 * Node.js encodes half of a surrogate pair as U+FFFD. `JSON.stringify` escapes such halves, and no complete pair.
 *
 * @param {string} json
 * @returns {string}
 */
function replaceLoneSurrogates(json) {
  if (!json?.includes("\\ud")) return json;
  return json.replace(/\\(?:\\|ud[\da-f]{3})/g, (escape) =>
    escape === "\\\\" ? escape : "\ufffd",
  );
}

/** @typedef {{ path: (string | number)[], found: string }} Problem */

/**
 * Finds a value that `JSON.stringify` would change or drop.
 *
 * @param {unknown} value
 * @param {number} depth
 * @returns {Problem | undefined}
 */
function findProblem(value, depth) {
  if (typeof value !== "object") return findScalarProblem(value);
  if (value === null) return undefined;
  if (depth > MAX_DEPTH) {
    return { path: [], found: "a circular or too deeply nested object" };
  }
  const object = /** @type {Record<string, unknown>} */ (value);
  if (typeof object["toJSON"] === "function") {
    return findToJsonProblem(
      /** @type {{ toJSON(): unknown }} */ (value),
      depth,
    );
  }
  if (Array.isArray(value)) {
    for (let index = 0; index < value.length; index++) {
      if (typeof value[index] === "string") continue;
      const problem = findProblem(value[index], depth + 1);
      if (problem !== undefined) return within(index, problem);
    }
    return undefined;
  }
  if (Object.getPrototypeOf(value) !== Object.prototype) {
    const type = typeName(value);
    if (type !== "Object") return { path: [], found: type };
  }
  // An indexed loop: iterators are slow in an interpreter.
  const keys = Object.keys(object);
  for (let index = 0; index < keys.length; index++) {
    const key = /** @type {string} */ (keys[index]);
    const member = object[key];
    if (
      typeof member === "string" ||
      typeof member === "boolean" ||
      member === undefined
    )
      continue;
    const problem = findProblem(member, depth + 1);
    if (problem !== undefined) return within(key, problem);
  }
  return undefined;
}

/**
 * @param {unknown} value
 * @returns {Problem | undefined}
 */
function findScalarProblem(value) {
  if (typeof value === "string" || typeof value === "boolean") return undefined;
  if (typeof value !== "number") return { path: [], found: typeof value };
  return Number.isFinite(value) ? undefined : { path: [], found: `${value}` };
}

/**
 * @param {{ toJSON(): unknown }} value
 * @param {number} depth
 * @returns {Problem | undefined}
 */
function findToJsonProblem(value, depth) {
  // A Buffer would become {type, data}, and an invalid Date null.
  if (ArrayBuffer.isView(value)) return { path: [], found: typeName(value) };
  if (value instanceof Date && Number.isNaN(value.getTime())) {
    return { path: [], found: "an invalid Date" };
  }
  return findProblem(value.toJSON(), depth + 1);
}

/**
 * @param {object} value
 * @returns {string} such as `Map`; `Object` for an instance of an ordinary class
 */
function typeName(value) {
  return Object.prototype.toString.call(value).slice("[object ".length, -1);
}

/**
 * @param {string | number} key
 * @param {Problem} problem
 * @returns {Problem}
 */
function within(key, problem) {
  problem.path.unshift(key);
  return problem;
}

/**
 * @param {Problem} problem
 * @returns {string}
 */
function describe({ path, found }) {
  const field = path
    .slice(0, 20)
    .map((key) => (typeof key === "number" ? `[${key}]` : `.${key}`))
    .join("")
    .replace(/^\./, "");
  return `${field && `${field}: `}expected a JSON value, got ${found}`;
}

/**
 * @param {string} action
 * @param {unknown} cause
 * @returns {Error}
 */
function conversionError(action, cause) {
  // componentize-js puts the runtime's error message in `payload`.
  const { payload, message } = Object(cause);
  return new Error(`${action}: ${payload ?? message}`, { cause });
}
