/** Converts the arguments of `crypto` to bytes. */
import { isAnyArrayBuffer } from "../util-types.js";
import { invalidType, unsupported } from "./errors.js";

const HEX = /^[\da-f]*$/i;
const BASE64 = /^[\w+/\r\n -]*[=\r\n ]*$/;

/**
 * @param {unknown} value
 * @param {string} name
 * @returns {Uint8Array<any>} shares the value's memory
 */
export function viewOf(value, name) {
  if (ArrayBuffer.isView(value))
    return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
  if (isAnyArrayBuffer(value))
    return new Uint8Array(/** @type {ArrayBuffer} */ (value));
  throw invalidType(name, "an ArrayBuffer, Buffer, TypedArray or DataView");
}

/**
 * @param {string} text
 * @param {string} [encoding] an unknown one means UTF-8
 * @returns {Uint8Array}
 */
export function bytesOf(text, encoding = "utf8") {
  if (!Buffer.isEncoding(encoding) || /^utf-?8$/i.test(encoding))
    return new TextEncoder().encode(text);
  // The `buffer` package and Node.js recover from invalid characters differently.
  const isMalformed = /^hex$/i.test(encoding)
    ? !HEX.test(text)
    : /^base64/i.test(encoding) && !BASE64.test(text);
  if (isMalformed)
    throw unsupported(
      `hashing malformed ${encoding}`,
      "validate the string first",
    );
  return Buffer.from(text, encoding);
}
