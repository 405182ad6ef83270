/** Gives every error a stack with source files and lines. A stack is mapped when it is read, because most never are. */
import { lineTable } from "../origin.js";
import { mapStack } from "../stack.js";
import { wrap, wrapConstructor } from "./wrap.js";

const engineCapture = Error.captureStackTrace;
const engineStack = Object.getOwnPropertyDescriptor(Error.prototype, "stack");

Object.defineProperty(Error.prototype, "stack", {
  get() {
    return mapStack(engineStack?.get?.call(this), lineTable);
  },
});

Error.captureStackTrace = function captureStackTrace(target, above) {
  engineCapture(
    target,
    typeof above === "function" ? above : captureStackTrace,
  );
  defineStack(target, Reflect.get(target, "stack"));
};

// The engine records no stack for a DOMException, or for an error that its event loop creates.
wrapConstructor("DOMException", (create, args) =>
  withStackOf(new Error(), create(args)),
);

/**
 * Gives the errors of an asynchronous method the stack of its call, if they have none.
 *
 * @param {object} owner
 * @param {string} method
 * @returns {void}
 */
export function addCallerStack(owner, method) {
  wrap(owner, method, (call, args) => {
    const caller = new Error();
    return /** @type {Promise<unknown>} */ (call(args)).catch((reason) => {
      throw withStackOf(caller, reason);
    });
  });
}

/**
 * @param {Error} caller
 * @param {unknown} thrown
 * @returns {unknown} `thrown`
 */
function withStackOf(caller, thrown) {
  if (thrown instanceof Error && !thrown.stack)
    defineStack(thrown, engineStack?.get?.call(caller));
  return thrown;
}

/**
 * @param {object} target
 * @param {string} frames with positions in the bundle
 * @returns {void}
 */
function defineStack(target, frames) {
  Reflect.defineProperty(target, "stack", {
    configurable: true,
    get: () => mapStack(frames, lineTable),
    set(value) {
      const descriptor = { configurable: true, writable: true, value };
      Object.defineProperty(this, "stack", descriptor);
    },
  });
}
