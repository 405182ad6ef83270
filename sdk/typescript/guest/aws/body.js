/** A streamed response, such as the `Body` of an S3 object, is a web stream in a module and a `Readable` in Node.js. */
import { Buffer } from "buffer/index.js";

import { watchMissingMethods } from "../engine-errors.js";

const DENIED_METHODS = `addListener compose drop every filter find flatMap forEach isPaused iterator map off on once
  pause pipe prependListener read reduce removeAllListeners removeListener resume setEncoding setTimeout some take
  toArray unpipe unshift`;

class Body extends /** @type {new () => ReadableStream} */ (ReadableStream) {
  /**
   * The SDK calls this method, if there is one, to discard a body.
   *
   * @returns {this}
   */
  destroy() {
    this.cancel().catch(() => undefined);
    return this;
  }

  /** @override @returns {any} an iterator of Buffers */
  async *[Symbol.asyncIterator]() {
    for await (const { buffer, byteOffset, byteLength } of this.values())
      yield Buffer.from(buffer, byteOffset, byteLength);
  }
}
// Code may recognize a web stream by its constructor.
Body.prototype.constructor = ReadableStream;
watchMissingMethods(
  Body.prototype,
  DENIED_METHODS.split(/\s+/),
  (name) =>
    `an AWS response body has no ${name}() in a module: use transformToString() or transformToByteArray()`,
);

/**
 * @param {ReadableStream | Blob} body
 * @returns {ReadableStream | Blob} the same object
 */
export function withNodeMethods(body) {
  return body instanceof ReadableStream
    ? Object.setPrototypeOf(body, Body.prototype)
    : body;
}
