/** `node:fs/promises`, for the module's data files. */
import * as sync from "./internal/fs-sync.js";

export { constants } from "./internal/fs-sync.js";

export const access = /* @__PURE__ */ withPromise(sync.accessSync);
export const readdir = /* @__PURE__ */ withPromise(sync.readdirSync);
export const readFile = /* @__PURE__ */ withPromise(sync.readFileSync);
export const stat = /* @__PURE__ */ withPromise(sync.statSync);

/**
 * @param {Function} operation
 * @returns {(...args: unknown[]) => Promise<unknown>}
 */
function withPromise(operation) {
  return async (...args) => operation(...args);
}
