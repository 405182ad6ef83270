/**
 * Adds the Node.js globals that functions commonly use. Top-level code runs once, during the build, and its
 * state is saved in the module, so this file also reports what cannot work at that time.
 */
import { Buffer } from "buffer/index.js";

import "./caught.js";
import { denialError, isBuilding, startReporting } from "./denials.js";
import { notAtTopLevel } from "./engine-errors.js";
import { env, loadEnvironment } from "./environment.js";
import "./node-parity.js";
import { callersOf } from "./origin.js";
import { wrap } from "./parity/wrap.js";
import { exit } from "./uncaught.js";

/** This dependency of minimatch and cdk8s-plus puts random numbers into its internal placeholders while it loads. */
const NEEDS_ANY_NUMBER = /^node_modules\/(?:@isaacs\/)?brace-expansion\//;

/** @typedef {(callback: (...args: unknown[]) => void, ...args: unknown[]) => unknown} Schedule */
/** @type {Schedule} */
const nextTick = (callback, ...args) => queueMicrotask(() => callback(...args));
/** @type {Schedule} */
const setImmediate = (callback, ...args) =>
  setTimeout(() => callback(...args), 0);

Object.assign(globalThis, {
  Buffer,
  global: globalThis,
  process: {
    env,
    argv: [],
    nextTick,
    exit: (code = 0) => exit(`process.exit(${code})`),
    abort: () => exit("process.abort()"),
  },
  setImmediate,
  clearImmediate: clearTimeout,
});

refuseDuringBuild(Math, "random", "Math.random()");
refuseDuringBuild(crypto, "getRandomValues", "crypto.getRandomValues()");
refuseDuringBuild(crypto, "randomUUID", "crypto.randomUUID()");
wrap(globalThis, "fetch", (call, args) =>
  isBuilding
    ? Promise.reject(denialError("http", notAtTopLevel("fetch()")))
    : call(args),
);

// The build replaces `import.meta`, at which the engine would abandon the running function without an error. This is
// for the files that get no location.
Object.defineProperty(globalThis, "wasmfnImportMeta", {
  get() {
    throw denialError(
      "files",
      "a module has import.meta only to locate the data files that it reads with node:fs",
    );
  },
});

/**
 * Call it before the function runs.
 *
 * @returns {void}
 */
export function startRun() {
  startReporting();
  loadEnvironment();
}

/**
 * @param {object} owner
 * @param {string} method
 * @param {string} name
 * @returns {void}
 */
function refuseDuringBuild(owner, method, name) {
  const original = Reflect.get(owner, method);
  Reflect.set(owner, method, (/** @type {unknown[]} */ ...args) => {
    if (!isBuilding) return original.apply(owner, args);
    const [caller = ""] = callersOf(new Error());
    if (owner === Math && NEEDS_ANY_NUMBER.test(caller)) return 0.5;
    throw denialError("apis", notAtTopLevel(name));
  });
}
