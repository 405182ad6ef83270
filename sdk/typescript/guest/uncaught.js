/**
 * Fails the run on errors that would end a Node.js process: unhandled rejections, exceptions in callbacks, and
 * `process.exit`. The engine ignores most of them, and Crossplane would delete what the response then omits.
 */
import { traceOf } from "./logging/error-text.js";
import "./parity/timers.js";
import { wrap } from "./parity/wrap.js";
import { nextUnhandledRejection } from "./rejections.js";

/** Node.js takes a few turns of its event loop to send a response. */
const MAX_FINAL_TURNS = 5;

const unguardedSetTimeout = setTimeout;
let hasNewTimer = false;

/** @type {(error: Error) => void} */
let fail;
/** @type {Promise<never>} */
const failure = new Promise((_, reject) => (fail = reject));

/** @type {WeakMap<object, Function>} */
const guardedListeners = new WeakMap();

wrap(globalThis, "queueMicrotask", (call, [callback]) =>
  call([guard(callback)]),
);
for (const method of ["setTimeout", "setInterval"])
  wrap(globalThis, method, (call, [callback, ...args]) => {
    hasNewTimer = true;
    return call([guard(callback), ...args]);
  });
for (const method of ["addEventListener", "removeEventListener"])
  wrap(EventTarget.prototype, method, (call, [type, listener, ...args]) =>
    call([type, guardListener(listener), ...args]),
  );
guardEventHandler(AbortSignal.prototype, "onabort");

/**
 * @template Result
 * @param {Promise<Result>} call the function's call
 * @returns {Promise<Result>} its result, unless the run has an uncaught error
 */
export function failOnUncaughtError(call) {
  return Promise.race([failure, checkRejectionsAfter(call)]);
}

/**
 * Implements `process.exit` and `process.abort`. The run fails even if the function catches the exception.
 *
 * @param {string} call
 * @returns {never}
 */
export function exit(call) {
  const error = new Error(`the function called ${call}`);
  fail(error);
  throw error;
}

/**
 * @param {unknown} thrown
 * @param {string} prefix for the message
 * @returns {Error} with the stack trace and the causes of `thrown`
 */
export function toError(thrown, prefix = "") {
  const { message, stack } =
    thrown instanceof Error
      ? { message: thrown.message, stack: traceOf(thrown) }
      : { message: describe(thrown) };
  return Object.defineProperty(new Error(prefix + message), "stack", {
    value: stack,
  });
}

/**
 * @param {unknown} value
 * @returns {string}
 */
function describe(value) {
  try {
    return String(value);
  } catch {
    return "an object that cannot be converted to a string";
  }
}

/**
 * @template Result
 * @param {Promise<Result>} call
 * @returns {Promise<Result>}
 */
async function checkRejectionsAfter(call) {
  const result = await call;
  await runDueCallbacks();
  await nextUnhandledRejection()?.catch((reason) => {
    throw toError(reason, "unhandled promise rejection: ");
  });
  return result;
}

/**
 * Runs all microtasks, and the timers that Node.js could run before it has sent the response.
 *
 * @returns {Promise<void>}
 */
async function runDueCallbacks() {
  for (let turn = 0; turn < MAX_FINAL_TURNS; turn++) {
    // In Node.js, the shortest delay is 1 ms.
    const delayMs = hasNewTimer ? 1 : 0;
    hasNewTimer = false;
    await new Promise((resolve) => unguardedSetTimeout(resolve, delayMs));
    if (!hasNewTimer) return;
  }
}

/**
 * @param {unknown} callback
 * @returns {any} a function that fails the run if `callback` throws. The engine refuses other values.
 */
function guard(callback) {
  if (typeof callback !== "function") return callback;
  return (/** @type {unknown[]} */ ...args) => {
    try {
      callback(...args);
    } catch (thrown) {
      fail(toError(thrown, "uncaught exception: "));
    }
  };
}

/**
 * @param {any} listener a function, or an object with `handleEvent`
 * @returns {unknown} the same value for the same listener, so that it can be removed
 */
function guardListener(listener) {
  if (Object(listener) !== listener) return listener;
  if (!guardedListeners.has(listener)) {
    const callback = (/** @type {Event} */ event) =>
      typeof listener === "function"
        ? listener.call(event.currentTarget, event)
        : listener.handleEvent(event);
    guardedListeners.set(listener, guard(callback));
  }
  return guardedListeners.get(listener);
}

/**
 * @param {object} prototype
 * @param {string} name of an accessor such as `onabort`
 * @returns {void}
 */
function guardEventHandler(prototype, name) {
  const { set } = Object.getOwnPropertyDescriptor(prototype, name) ?? {};
  Object.defineProperty(prototype, name, {
    set(handler) {
      set?.call(this, guardListener(handler));
    },
  });
}
