/** `node:fs`, for the module's data files. */
import { validateType } from "./internal/errors.js";
import * as sync from "./internal/fs-sync.js";

// @ts-expect-error -- the build generates this module, with the unsupported members
export { default as promises } from "import:fs/promises";
export {
  accessSync,
  constants,
  existsSync,
  readdirSync,
  readFileSync,
  statSync,
} from "./internal/fs-sync.js";

export const access = /* @__PURE__ */ withCallback(sync.accessSync);
export const readdir = /* @__PURE__ */ withCallback(sync.readdirSync);
export const readFile = /* @__PURE__ */ withCallback(sync.readFileSync);
export const stat = /* @__PURE__ */ withCallback(sync.statSync);

/**
 * The callback runs as a microtask, because top-level code has no timers.
 *
 * @param {Function} operation
 * @returns {(...args: any[]) => void}
 */
function withCallback(operation) {
  return (...args) => {
    const callback = args.pop();
    validateType(callback, "callback", "function");
    try {
      const result = operation(...args);
      queueMicrotask(() => callback(null, result));
    } catch (error) {
      queueMicrotask(() => callback(error));
    }
  };
}
