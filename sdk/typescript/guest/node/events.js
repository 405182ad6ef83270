/** `node:events`. */
import { onAbort } from "./internal/abort.js";
import { errorMonitor, EventEmitter } from "./internal/emitter.js";
import { invalidType, unsupported, validateRange } from "./internal/errors.js";

/** @typedef {string | symbol} EventName */

export { errorMonitor, EventEmitter };
export const { captureRejections, defaultMaxListeners, init } = EventEmitter;
export const captureRejectionSymbol = Symbol.for("nodejs.rejection");
export const usingDomains = false;

/**
 * @param {any} emitter
 * @param {EventName} name
 * @param {{ signal?: AbortSignal }} [options]
 * @returns {Promise<unknown[]>}
 */
export async function once(emitter, name, options = {}) {
  return new Promise((resolve, reject) => {
    const unsubscribe = subscribe(emitter, name, options, {
      onEvent(...args) {
        unsubscribe();
        resolve(args);
      },
      onError(error) {
        unsubscribe();
        reject(error);
      },
    });
  });
}

/**
 * @param {any} emitter
 * @param {EventName} name
 * @param {{ signal?: AbortSignal, close?: EventName[] }} [options]
 * @returns {AsyncIterableIterator<unknown[]>}
 */
export function on(emitter, name, options = {}) {
  const watermark = Object.keys(options ?? {}).find((key) =>
    /watermark$/i.test(key),
  );
  if (watermark) throw unsupported(`the option ${watermark} of events.on()`);

  /** @type {(() => any)[]} The results that no one has requested. They are lazy, to avoid unhandled rejections. */
  const results = [];
  /** @type {((result: any) => void)[]} */
  const readers = [];
  let isClosed = false;
  const cleanups = [
    subscribe(emitter, name, options, {
      onEvent: (...value) => deliver(() => ({ value, done: false })),
      onError: fail,
    }),
    ...(options.close ?? []).map((event) => listen(emitter, event, close)),
  ];

  /** @param {() => unknown} result */
  function deliver(result) {
    const reader = readers.shift();
    if (reader) reader(result());
    else results.push(result);
  }

  /** @type {(error: unknown) => any} */
  function fail(error) {
    deliver(() => Promise.reject(error));
    close();
  }

  /** @returns {Promise<IteratorReturnResult<undefined>>} */
  async function close() {
    isClosed = true;
    for (const cleanup of cleanups.splice(0)) cleanup();
    for (const reader of readers.splice(0))
      reader({ value: undefined, done: true });
    return { value: undefined, done: true };
  }

  return {
    next() {
      const result = results.shift();
      if (result) return Promise.resolve(result());
      return isClosed
        ? close()
        : new Promise((resolve) => readers.push(resolve));
    },
    return: close,
    throw(error) {
      if (!(error instanceof Error)) throw invalidType("error", "an Error");
      return fail(error);
    },
    [Symbol.asyncIterator]() {
      return this;
    },
  };
}

/**
 * @param {any} emitter
 * @param {EventName} name
 * @returns {Function[]}
 */
export function getEventListeners(emitter, name) {
  return callEmitter("getEventListeners", emitter, "listeners", name);
}

/**
 * @param {any} emitter
 * @returns {number}
 */
export function getMaxListeners(emitter) {
  return callEmitter("getMaxListeners", emitter, "getMaxListeners");
}

/**
 * @param {any} emitter
 * @param {EventName} name
 * @returns {number}
 */
export function listenerCount(emitter, name) {
  return callEmitter("listenerCount", emitter, "listenerCount", name);
}

/**
 * @param {number} [limit]
 * @param {any[]} emitters
 * @returns {void}
 */
export function setMaxListeners(
  limit = EventEmitter.defaultMaxListeners,
  ...emitters
) {
  validateRange(limit, "n", 0, Infinity);
  if (emitters.length === 0) EventEmitter.defaultMaxListeners = limit;
  for (const emitter of emitters)
    callEmitter("setMaxListeners", emitter, "setMaxListeners", limit);
}

export default Object.assign(EventEmitter, {
  captureRejectionSymbol,
  errorMonitor,
  getEventListeners,
  getMaxListeners,
  listenerCount,
  on,
  once,
  setMaxListeners,
  usingDomains,
});

/**
 * @param {string} api
 * @param {any} emitter
 * @param {string} method
 * @param {unknown} [argument]
 * @returns {any}
 */
function callEmitter(api, emitter, method, argument) {
  if (typeof emitter?.[method] === "function") return emitter[method](argument);
  if (emitter instanceof EventTarget)
    throw unsupported(`events.${api}() with an EventTarget`);
  throw invalidType("emitter", "an EventEmitter or EventTarget");
}

/**
 * @param {any} emitter
 * @param {EventName} name
 * @param {{ signal?: AbortSignal }} options
 * @param {{ onEvent(...args: unknown[]): void, onError(error: unknown): void }} listeners
 * @returns {() => void} removes the listeners
 */
function subscribe(emitter, name, options, { onEvent, onError }) {
  if (typeof (emitter.on ?? emitter.addEventListener) !== "function")
    throw invalidType("emitter", "an EventEmitter or EventTarget");
  const cleanups = [onAbort(options, onError), listen(emitter, name, onEvent)];
  if (name !== "error" && emitter.on)
    cleanups.push(listen(emitter, "error", onError));
  return () => {
    for (const cleanup of cleanups) cleanup();
  };
}

/**
 * @param {any} emitter an EventEmitter or EventTarget
 * @param {EventName} name
 * @param {Function} listener
 * @returns {() => void} removes the listener
 */
function listen(emitter, name, listener) {
  if (emitter.on) {
    emitter.on(name, listener);
    return () => emitter.removeListener(name, listener);
  }
  emitter.addEventListener(name, listener);
  return () => emitter.removeEventListener(name, listener);
}
