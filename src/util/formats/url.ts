/** Twice the length of a DNS name, which leaves room for a port and for escapes. */
const MAX_HOST_CHARS = 512;
/** Twice Linux's PATH_MAX, which leaves room for escapes. */
const MAX_FILE_URL_CHARS = 8_192;

/** The URL parser ignores tabs and line breaks, and leading spaces and control characters. */
const IGNORED = /^[\0- ]+|[\t\n\r]/gu;
/** The authority of a URL whose host is a domain name, or of a reference that starts with `//`. */
const AUTHORITY =
  /^(?:(?<scheme>(?:https?|wss?|ftp|file):)|(?=[/\\]{2}))[/\\]*(?<authority>[^/\\?#]*)/iu;

/**
 * `URL.parse` for untrusted text. It also returns null for a host or a file URL that is far too long
 * to exist, because the parser takes quadratic time for an international host and for a file's path.
 */
export function parseUrl(text: string, base?: string): URL | null {
  const { authority = "", scheme = base ?? "" } =
    AUTHORITY.exec(text.replace(IGNORED, ""))?.groups ?? {};
  const isFile = /^file:/iu.test(scheme);
  if (isFile && text.length > MAX_FILE_URL_CHARS) return null;
  // A file URL has no user name, so its whole authority is converted.
  const host = authority.slice(isFile ? 0 : authority.lastIndexOf("@") + 1);
  // After an unclosed bracket, the parser would read the path as part of the host.
  const isUnclosed = host.lastIndexOf("[") > host.lastIndexOf("]");
  return host.length > MAX_HOST_CHARS || isUnclosed
    ? null
    : URL.parse(text, base);
}
