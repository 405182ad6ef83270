/** `node:crypto`. Random values come from Web Crypto on each call, so the snapshot never contains any. */
import { viewOf } from "./internal/bytes.js";
import {
  codedError,
  invalidType,
  validateRange,
  validateType,
} from "./internal/errors.js";

export { createHash, createHmac, hash } from "./internal/hashes.js";

/** @typedef {(error: null | undefined, result: any) => void} Callback */

/** The limit of one call of `getRandomValues`. */
const MAX_CHUNK_BYTES = 65_536;
const MAX_RANDOM_BYTES = 2 ** 31 - 1;
const INTEGER_BYTES = 6;
const INTEGER_COUNT = 2 ** (8 * INTEGER_BYTES);

export const webcrypto = crypto;
export const subtle = crypto.subtle;

/**
 * @param {any} array
 * @returns {unknown}
 */
export function getRandomValues(array) {
  return webcrypto.getRandomValues(array);
}

/**
 * @param {{ disableEntropyCache?: boolean }} [options]
 * @returns {string}
 */
export function randomUUID(options = {}) {
  validateType(options, "options", "object");
  const { disableEntropyCache = false } = options;
  validateType(disableEntropyCache, "options.disableEntropyCache", "boolean");
  return webcrypto.randomUUID();
}

/**
 * @param {number} size
 * @param {Callback} [callback]
 * @returns {Buffer | void}
 */
export function randomBytes(size, callback) {
  validateRange(size, "size", 0, MAX_RANDOM_BYTES);
  const buffer = Buffer.alloc(Math.trunc(size));
  return callback === undefined
    ? randomFillSync(buffer)
    : randomFill(buffer, callback);
}

/**
 * @template T
 * @param {T} buffer
 * @param {number} [offset] in elements
 * @param {number} [size] in elements
 * @returns {T}
 */
export function randomFillSync(buffer, offset = 0, size) {
  let bytes = viewOf(buffer, "buffer");
  const elementBytes = Object(buffer).BYTES_PER_ELEMENT ?? 1;
  validateRange(offset, "offset", 0, bytes.length / elementBytes);
  bytes = bytes.subarray(offset * elementBytes);
  if (size !== undefined) {
    validateRange(size, "size", 0, bytes.length / elementBytes);
    bytes = bytes.subarray(0, size * elementBytes);
  }
  for (let start = 0; start < bytes.length; start += MAX_CHUNK_BYTES)
    getRandomValues(bytes.subarray(start, start + MAX_CHUNK_BYTES));
  return buffer;
}

/**
 * @param {unknown} buffer
 * @param {any[]} args an optional offset and size, and the callback
 * @returns {void}
 */
export function randomFill(buffer, ...args) {
  const callback = args.pop();
  validateType(callback, "callback", "function");
  setImmediate(callback, null, randomFillSync(buffer, ...args));
}

/**
 * @param {any[]} args an optional minimum, the exclusive maximum, and an optional callback
 * @returns {number | void}
 */
export function randomInt(...args) {
  const hasMin = args[1] !== undefined && typeof args[1] !== "function";
  const [min, max, callback] = hasMin ? args : [0, ...args];
  if (callback !== undefined) validateType(callback, "callback", "function");
  if (!Number.isSafeInteger(min)) throw invalidType("min", "a safe integer");
  if (!Number.isSafeInteger(max)) throw invalidType("max", "a safe integer");
  const range = max - min;
  validateRange(range, "max - min", 1, INTEGER_COUNT - 1);

  // Rejection sampling avoids modulo bias.
  const limit = INTEGER_COUNT - (INTEGER_COUNT % range);
  const bytes = Buffer.alloc(INTEGER_BYTES);
  let sample = limit;
  while (sample >= limit)
    sample = randomFillSync(bytes).readUIntBE(0, INTEGER_BYTES);
  const result = min + (sample % range);
  if (callback === undefined) return result;
  process.nextTick(callback, undefined, result);
}

/**
 * @param {unknown} a
 * @param {unknown} b
 * @returns {boolean}
 */
export function timingSafeEqual(a, b) {
  const left = viewOf(a, "a");
  const right = viewOf(b, "b");
  if (left.length !== right.length)
    throw codedError(
      RangeError,
      "ERR_CRYPTO_TIMING_SAFE_EQUAL_LENGTH",
      "the buffers differ in length",
    );
  const difference = left.reduce(
    (bits, byte, index) => bits | (byte ^ Number(right[index])),
    0,
  );
  return difference === 0;
}
