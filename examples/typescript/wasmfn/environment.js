/**
 * Provides `process.env`. Top-level code runs during the build, when no variable is set. This file records what that
 * code reads, so that the build can report it, and so that no run uses a stale value.
 */
import { getEnvironment, log } from "./host.js";

/** Stands for all variables, when code lists or copies them. */
const ALL = "*";
/** Serializers and validators look for these on any object. */
const NOT_VARIABLES = new Set(["then", "toJSON"]);

/** @type {Record<string, string>} */
const variables = {};
/** @type {Map<string, Error>} The stack of each variable's first read. */
const reads = new Map();
let isRecording = true;
// Top-level code may replace the method.
const printError = console.error.bind(console);

export const env = new Proxy(variables, {
  get: (_, name) => Reflect.get(recorded(name), name),
  has: (_, name) => Reflect.has(recorded(name), name),
  getOwnPropertyDescriptor: (_, name) =>
    Reflect.getOwnPropertyDescriptor(recorded(name), name),
  ownKeys: () => Reflect.ownKeys(recorded(ALL)),
  // By default, an assignment would call getOwnPropertyDescriptor.
  set: (_, name, value) => Reflect.set(variables, name, value),
});

/**
 * Sets the run's variables.
 *
 * @returns {void}
 * @throws {Error} if top-level code has read one of them
 */
export function loadEnvironment() {
  isRecording = false;
  const entries = getEnvironment();
  for (const [name, value] of entries) {
    const read = reads.get(name);
    if (read !== undefined)
      throw new Error(
        `top-level code read process.env.${name} during the build, when it was not set (${locationOf(read)}). Read it inside the function, or do not set it for this step.`,
      );
    // bundle.js replaces this variable.
    if (name === "NODE_ENV" && value !== "production")
      throw new Error(
        'the build replaced process.env.NODE_ENV with "production". Do not set it to another value for this step.',
      );
    variables[name] = value;
  }
  const copy = reads.get(ALL);
  if (copy !== undefined && entries.length > 0)
    log(
      "warn",
      `top-level code read all of process.env during the build (${locationOf(copy)}), so it did not see this step's variables`,
      [],
    );
}

/**
 * @param {string | symbol} name
 * @returns {typeof variables}
 */
function recorded(name) {
  if (!isRecording || typeof name !== "string") return variables;
  if (name in Object.prototype || NOT_VARIABLES.has(name)) return variables;
  const read = new Error();
  if (!reads.has(name)) reads.set(name, read);
  // componentize.js collects these lines.
  printError(`wasmfn.env ${JSON.stringify({ name, stack: read.stack })}`);
  return variables;
}

/**
 * @param {Error} read
 * @returns {string} the file and line
 */
function locationOf({ stack = "" }) {
  // The first frames are `recorded` and the proxy's trap.
  const frame = stack.split("\n")[2] ?? "";
  return frame.slice(frame.indexOf("@") + 1);
}
