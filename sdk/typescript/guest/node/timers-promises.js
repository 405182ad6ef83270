/** `node:timers/promises`. The `ref` option has no effect, as in a server that keeps running. */
import { onAbort } from "./internal/abort.js";
import { validateType } from "./internal/errors.js";

/** @typedef {{ signal?: AbortSignal, ref?: boolean }} Options */

/**
 * @param {number} [delay]
 * @param {unknown} [value]
 * @param {Options} [options]
 * @returns {Promise<unknown>}
 */
export function setTimeout(delay = 1, value, options = {}) {
  return new Promise((resolve, reject) => {
    validateArguments(delay, options);
    const removeListener = onAbort(options, (error) => {
      clearTimeout(timer);
      reject(error);
    });
    const timer = globalThis.setTimeout(() => {
      removeListener();
      resolve(value);
    }, delay);
  });
}

/**
 * @param {unknown} [value]
 * @param {Options} [options]
 * @returns {Promise<unknown>}
 */
export function setImmediate(value, options) {
  return setTimeout(0, value, options);
}

/**
 * @param {number} [delay]
 * @param {unknown} [value]
 * @param {Options} [options]
 * @returns {AsyncGenerator<unknown>} yields for each period, including those that passed while the caller was busy
 */
export async function* setInterval(delay = 1, value, options = {}) {
  validateArguments(delay, options);
  let pendingTicks = 0;
  let abortError;
  /** @type {(value?: unknown) => void} */
  let wake = () => {};
  const removeListener = onAbort(options, (error) => {
    clearInterval(timer);
    abortError = error;
    wake();
  });
  const timer = globalThis.setInterval(() => {
    pendingTicks += 1;
    wake();
  }, delay);
  try {
    while (abortError === undefined) {
      await new Promise((resolve) => (wake = resolve));
      for (; pendingTicks > 0; pendingTicks -= 1) yield value;
    }
    throw abortError;
  } finally {
    clearInterval(timer);
    removeListener();
  }
}

export const scheduler = {
  /** @type {(delay: number, options?: Options) => Promise<unknown>} */
  wait: (delay, options) => setTimeout(delay, undefined, options),
  yield: () => setImmediate(),
};

/**
 * @param {number} delay
 * @param {Options} options
 * @returns {void}
 */
function validateArguments(delay, options) {
  validateType(delay, "delay", "number");
  if (options?.ref !== undefined)
    validateType(options.ref, "options.ref", "boolean");
}
