/** `node:url`, without the legacy API. */
import {
  codedError,
  invalidType,
  noWorkingDirectory,
  unsupported,
} from "./internal/errors.js";
import { isAbsolute, resolve } from "./path.js";

/** The engine's parser and that of Node.js treat empty segments and Windows drive letters differently. */
const AMBIGUOUS_PATH = /[/\\]{2}|(?:^|[/\\])[a-z][:|](?:[/\\]|$)/i;

export const { URL, URLSearchParams } = globalThis;

/**
 * @param {string | URL} input
 * @param {{ windows?: boolean }} [options]
 * @returns {string}
 */
export function fileURLToPath(input, options) {
  if (options?.windows)
    throw unsupported("the option windows of url.fileURLToPath()");
  const url = typeof input === "string" ? parse(input) : input;
  if (!url?.href || !url.protocol) throw invalidType("url", "a string or URL");
  if (url.protocol !== "file:")
    throw codedError(
      TypeError,
      "ERR_INVALID_URL_SCHEME",
      "expected a file: URL",
    );
  if (url.hostname !== "")
    throw codedError(
      TypeError,
      "ERR_INVALID_FILE_URL_HOST",
      "a file: URL cannot have a remote host",
    );
  if (/%2f/i.test(url.pathname))
    throw codedError(
      TypeError,
      "ERR_INVALID_FILE_URL_PATH",
      "a file: URL cannot contain an encoded slash",
    );
  return decodeURIComponent(url.pathname);
}

/**
 * @param {string} path
 * @param {{ windows?: boolean }} [options]
 * @returns {URL}
 */
export function pathToFileURL(path, options) {
  if (options?.windows)
    throw unsupported("the option windows of url.pathToFileURL()");
  if (!isAbsolute(path)) throw noWorkingDirectory("url.pathToFileURL()");
  let resolved = resolve(path);
  if (path.endsWith("/") && resolved !== "/") resolved += "/";
  // The URL parser encodes the other special characters.
  const encoded = resolved
    .replace(/[\0\t\n\r #%?[\\\]^|]/g, encodeURIComponent)
    .replaceAll("~", "%7E");
  return new URL(`file://${encoded}`);
}

/**
 * @param {string} input
 * @returns {URL}
 */
function parse(input) {
  const url = new URL(input);
  const path = /^\s*file:(?:\/\/)?([^?#]*)/i.exec(input)?.[1] ?? "";
  if (AMBIGUOUS_PATH.test(path))
    throw unsupported(
      "url.fileURLToPath() with an empty segment or a drive letter",
      "normalize the path",
    );
  return url;
}
