/**
 * Finds unhandled promise rejections.
 *
 * StarlingMonkey keeps them in a Set, but has no event or API for them, and wrapping `Promise` would miss async
 * functions. After the top-level code, it iterates that Set to print the entries. This file keeps the iterator, which
 * also visits later entries and skips deleted ones. package.json pins the engine's version.
 */
import { log } from "./host.js";

/** @typedef {Iterator<Promise<never>, undefined>} Rejections */

// A library may replace the global with a polyfill, whose promises the engine does not track.
const { Promise } = globalThis;
const setIteratorPrototype = Object.getPrototypeOf(new Set().values());
const { next } = setIteratorPrototype;

/** This entry tells the engine's Set from all others. */
const firstEntry = Promise.reject();
/** @type {Rejections | undefined} */
let rejections;

/**
 * @this {Rejections}
 * @returns {IteratorResult<unknown>}
 */
setIteratorPrototype.next = function () {
  // The engine has printed a rejection from top-level code. Calling the host traps, which fails the build.
  if (this === rejections) log("error", "", []);
  const result = next.call(this);
  return result.value === firstEntry ? keepIterator(this) : result;
};

/**
 * @param {Rejections} iterator
 * @returns {IteratorResult<unknown>} for the engine: a rejection from top-level code, if there is one
 */
function keepIterator(iterator) {
  rejections = iterator;
  setIteratorPrototype.next = next;
  markHandled(firstEntry);
  const value = nextUnhandledRejection();
  return value === undefined ? { done: true, value } : { value };
}

/** @returns {Promise<never> | undefined} the oldest rejected promise that still has no handler */
export function nextUnhandledRejection() {
  if (rejections === undefined)
    throw new Error("cannot detect unhandled rejections in this engine");
  // An iterator that reaches the end of its Set visits no later entries.
  const lastEntry = Promise.reject();
  const { value } = rejections.next();
  markHandled(lastEntry);
  return value === lastEntry ? undefined : value;
}

/**
 * @param {Promise<never>} promise
 * @returns {void}
 */
function markHandled(promise) {
  promise.catch(() => undefined);
}
