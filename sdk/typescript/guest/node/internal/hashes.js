/** The hashes and HMACs of `crypto`. */
import { hmac } from "@noble/hashes/hmac.js";
import { md5, sha1 } from "@noble/hashes/legacy.js";
import {
  sha224,
  sha256,
  sha384,
  sha512,
  sha512_224,
  sha512_256,
} from "@noble/hashes/sha2.js";
import { sha3_224, sha3_256, sha3_384, sha3_512 } from "@noble/hashes/sha3.js";

import { denyMembers } from "../../unsupported.js";
import { bytesOf, viewOf } from "./bytes.js";
import {
  codedError,
  invalidType,
  invalidValue,
  unsupported,
  validateType,
} from "./errors.js";

/** @typedef {{ update(bytes: Uint8Array): unknown, digest(): Uint8Array, clone(): State }} State */

/** @type {Record<string, import("@noble/hashes/utils.js").CHash>} */
const ALGORITHMS = {
  md5,
  sha1,
  sha224,
  sha256,
  sha384,
  sha512,
  "sha-1": sha1,
  "sha-224": sha224,
  "sha-256": sha256,
  "sha-384": sha384,
  "sha-512": sha512,
  "sha512-224": sha512_224,
  "sha512-256": sha512_256,
  "sha3-224": sha3_224,
  "sha3-256": sha3_256,
  "sha3-384": sha3_384,
  "sha3-512": sha3_512,
};

/** In Node.js, a hash is also a Transform stream, with these members. */
const STREAM_MEMBERS = `
  addListener allowHalfOpen closed compose cork destroy destroyed drop emit end errored eventNames every
  filter find flatMap forEach getMaxListeners isPaused iterator listenerCount listeners map off on once pause pipe
  prependListener prependOnceListener push rawListeners read readable readableAborted readableBuffer readableDidRead
  readableEncoding readableEnded readableFlowing readableHighWaterMark readableLength readableObjectMode reduce
  removeAllListeners removeListener resume setDefaultEncoding setEncoding setMaxListeners some take toArray uncork
  unpipe unshift wrap writable writableBuffer writableCorked writableEnded writableFinished writableHighWaterMark
  writableLength writableNeedDrain writableObjectMode write`;

const Stream = /* @__PURE__ */ createStreamClass();

class Hash extends Stream {
  /** @type {State | undefined} */
  #state;

  /** @param {State} state */
  constructor(state) {
    super();
    this.#state = state;
  }

  /**
   * @param {unknown} data
   * @param {string} [encoding]
   * @returns {this}
   */
  update(data, encoding) {
    this.#activeState().update(inputOf(data, encoding));
    return this;
  }

  /**
   * @param {string} [encoding]
   * @returns {Buffer | string}
   */
  digest(encoding) {
    const bytes = this.#activeState().digest();
    this.#state = undefined;
    return encode(bytes, encoding);
  }

  /**
   * @param {object} [options]
   * @returns {Hash}
   */
  copy(options) {
    refuseOptions("Hash.copy()", options);
    return new Hash(this.#activeState().clone());
  }

  /** @returns {State} */
  #activeState() {
    if (this.#state !== undefined) return this.#state;
    throw codedError(
      Error,
      "ERR_CRYPTO_HASH_FINALIZED",
      "digest() has already been called",
    );
  }
}

class Hmac extends Stream {
  #hash;
  #isFinalized = false;

  /** @param {State} state */
  constructor(state) {
    super();
    this.#hash = new Hash(state);
  }

  /**
   * @param {unknown} data
   * @param {string} [encoding]
   * @returns {this}
   */
  update(data, encoding) {
    this.#hash.update(data, encoding);
    return this;
  }

  /**
   * @param {string} [encoding]
   * @returns {Buffer | string} empty after the first call
   */
  digest(encoding) {
    if (this.#isFinalized) return encode(new Uint8Array(), encoding);
    this.#isFinalized = true;
    return this.#hash.digest(encoding);
  }
}

/**
 * @param {string} algorithm
 * @param {object} [options]
 * @returns {Hash}
 */
export function createHash(algorithm, options) {
  refuseOptions("crypto.createHash()", options);
  return new Hash(findAlgorithm(algorithm).create());
}

/**
 * @param {string} algorithm
 * @param {unknown} key
 * @param {object} [options]
 * @returns {Hmac}
 */
export function createHmac(algorithm, key, options) {
  refuseOptions("crypto.createHmac()", options);
  if (key instanceof Reflect.get(globalThis, "CryptoKey"))
    throw unsupported(
      "crypto.createHmac() with a CryptoKey",
      "pass the key's bytes",
    );
  const bytes = typeof key === "string" ? bytesOf(key) : viewOf(key, "key");
  return new Hmac(hmac.create(findAlgorithm(algorithm), bytes));
}

/**
 * @param {string} algorithm
 * @param {unknown} data
 * @param {string} [encoding]
 * @returns {Buffer | string}
 */
export function hash(algorithm, data, encoding = "hex") {
  if (Object(encoding) === encoding)
    throw unsupported(
      "crypto.hash() with options",
      "pass the encoding as a string",
    );
  validateType(encoding, "outputEncoding", "string");
  const input = inputOf(data);
  if (!/^(?:buffer)?$/i.test(encoding) && !Buffer.isEncoding(encoding))
    throw invalidValue("outputEncoding", "an encoding");
  return encode(findAlgorithm(algorithm)(input), encoding || "utf8");
}

/**
 * @param {string} name
 * @returns {(typeof ALGORITHMS)[string]}
 */
function findAlgorithm(name) {
  validateType(name, "algorithm", "string");
  const key = name.toLowerCase();
  const algorithm = Object.hasOwn(ALGORITHMS, key) && ALGORITHMS[key];
  if (algorithm) return algorithm;
  throw unsupported(
    `the hash algorithm ${JSON.stringify(name)}`,
    "use MD5, SHA-1, SHA-2 or SHA-3, with a name such as sha256",
  );
}

/**
 * @param {string} api
 * @param {object} [options]
 * @returns {void}
 */
function refuseOptions(api, options) {
  if (typeof options !== "object" || options === null) return;
  for (const [name, value] of Object.entries(options))
    if (value !== undefined) throw unsupported(`the option ${name} of ${api}`);
}

/**
 * @param {unknown} data
 * @param {string} [encoding]
 * @returns {Uint8Array}
 */
function inputOf(data, encoding) {
  if (ArrayBuffer.isView(data)) return viewOf(data, "data");
  if (typeof data !== "string")
    throw invalidType("data", "a string, Buffer, TypedArray or DataView");
  if (/^hex$/i.test(String(encoding)) && data.length % 2 !== 0)
    throw invalidValue("data", "of even length in hex");
  return bytesOf(data, encoding);
}

/**
 * @param {Uint8Array} bytes
 * @param {string} [encoding]
 * @returns {Buffer | string}
 */
function encode(bytes, encoding = "buffer") {
  const buffer = Buffer.from(bytes);
  return Buffer.isEncoding(encoding) ? buffer.toString(encoding) : buffer;
}

/** @returns {new () => object} */
function createStreamClass() {
  class Transform {
    [Symbol.for("nodejs.util.inspect.custom")]() {
      throw unsupported("util.inspect() of a Hash");
    }
  }
  denyMembers(Transform.prototype, "Hash", [
    ...STREAM_MEMBERS.trim().split(/\s+/),
    Symbol.asyncIterator,
  ]);
  return Transform;
}
