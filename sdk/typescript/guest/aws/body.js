/** A streamed response, such as the `Body` of an S3 object, is a web stream in a module and a `Readable` in Node.js. */
import { Buffer } from "buffer/index.js";

import { denialError } from "../denials.js";

const DENIED_METHODS = `addListener compose drop every filter find flatMap forEach isPaused iterator map off on once
  pause pipe prependListener read reduce removeAllListeners removeListener resume setEncoding setTimeout some take
  toArray unpipe unshift`;

/**
 * Only a call is a denial, because the SDK reads these members to detect the kind of stream.
 *
 * @param {ReadableStream | Blob} body
 * @returns {ReadableStream | Blob} the same object
 */
export function withNodeMethods(body) {
  if (!(body instanceof ReadableStream)) return body;
  /** @type {(name: PropertyKey, value: Function) => unknown} */
  const define = (name, value) =>
    Object.defineProperty(body, name, {
      value,
      configurable: true,
      writable: true,
    });

  for (const name of DENIED_METHODS.split(/\s+/))
    define(name, () => {
      throw denialError(
        "apis",
        `an AWS response body has no ${name}() in a module: use transformToString() or transformToByteArray()`,
      );
    });
  // The SDK calls this method, if there is one, to discard a body.
  define("destroy", () => {
    body.cancel().catch(() => undefined);
    return body;
  });
  const chunks = Reflect.get(body, Symbol.asyncIterator).bind(body);
  define(Symbol.asyncIterator, async function* () {
    for await (const { buffer, byteOffset, byteLength } of chunks())
      yield Buffer.from(buffer, byteOffset, byteLength);
  });
  return body;
}
