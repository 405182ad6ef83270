/** The `events` package has the EventEmitter of Node.js 11. This file adds error codes and the later features. */
// @ts-expect-error -- the package has no types
import Emitter from "events/events.js";

import { wrap } from "../../parity/wrap.js";
import {
  codedError,
  unsupported,
  validateRange,
  validateType,
} from "./errors.js";

export const EventEmitter = Emitter;
export const errorMonitor = Symbol("events.errorMonitor");

/** `util.inspect` prints these properties of an emitter. */
const INTERNAL_FLAGS = {
  [Symbol("shapeMode")]: false,
  [Symbol("kCapture")]: false,
};

const { prototype } = EventEmitter;

wrap(EventEmitter, "init", (call, [options], emitter) => {
  refuseCapture(Object(options).captureRejections);
  call([]);
  Object.assign(emitter, INTERNAL_FLAGS);
});
Object.defineProperty(EventEmitter, "captureRejections", {
  enumerable: true,
  get: () => false,
  set: refuseCapture,
});

for (const method of [
  "addListener",
  "once",
  "prependListener",
  "prependOnceListener",
  "removeListener",
])
  wrap(prototype, method, (call, args) => {
    validateType(args[1], "listener", "function");
    return call(args);
  });
prototype.on = prototype.addListener;
prototype.off = prototype.removeListener;

wrap(prototype, "setMaxListeners", (call, args) => {
  validateRange(/** @type {number} */ (args[0]), "n", 0, Infinity);
  return call(args);
});

wrap(prototype, "listenerCount", (call, [name, listener], emitter) => {
  if (listener === undefined || listener === null) return call([name]);
  /** @type {{ listener?: unknown }[]} */
  const added = prototype.rawListeners.call(emitter, name);
  return added.filter((raw) => raw === listener || raw.listener === listener)
    .length;
});

wrap(prototype, "emit", (call, args, emitter) => {
  if (args[0] !== "error") return call(args);
  if (emitter._events?.[errorMonitor])
    emitter.emit(errorMonitor, ...args.slice(1));
  const context = args[1];
  if (context instanceof Error || emitter._events?.error) return call(args);
  throw Object.assign(unhandledError(context), { context });
});

/**
 * @param {unknown} value emitted as an error, but not an Error
 * @returns {Error}
 */
function unhandledError(value) {
  // Node.js inspects the value. Only the simplest cases are reproduced, so that `events` does not bundle `inspect`.
  const isPlainText =
    typeof value === "string" && /^[ -&(-[\]-~]{0,76}$/.test(value);
  if (!isPlainText && value !== undefined)
    return unsupported(
      "an unhandled error event whose value is not an Error",
      "emit an Error, or add a listener",
    );
  return codedError(
    Error,
    "ERR_UNHANDLED_ERROR",
    `Unhandled error. (${isPlainText ? `'${value}'` : value})`,
  );
}

/**
 * @param {unknown} isEnabled
 * @returns {void}
 */
function refuseCapture(isEnabled) {
  if (isEnabled)
    throw unsupported(
      "the option captureRejections of EventEmitter",
      "catch errors in the listener",
    );
}
