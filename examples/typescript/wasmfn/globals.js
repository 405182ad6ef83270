/**
 * Adds the Node.js globals that functions commonly use. Top-level code runs once, during the build, and its
 * state is saved in the module, so this file also reports what cannot work at that time.
 */
import { Buffer } from "buffer/index.js";

import { env, loadEnvironment } from "./environment.js";
import "./node-parity.js";
import { exit } from "./uncaught.js";

let isBuilding = true;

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
refuseDuringBuild(globalThis, "fetch", "fetch()");

/**
 * Call it before the function runs.
 *
 * @returns {void}
 */
export function startRun() {
  isBuilding = false;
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
    if (isBuilding) {
      throw new Error(
        `${name} cannot be called in top-level code, which runs once, during the build. Call it inside the function.`,
      );
    }
    return original.apply(owner, args);
  });
}
