/** Twice the length of a DNS name, which leaves room for a port and for escapes. */
const MAX_HOST_CHARS = 512;

/** The URL parser ignores tabs and line breaks, and leading spaces and control characters. */
const IGNORED = /^[\0- ]+|[\t\n\r]/gu;
/** The authority of a URL whose host is a domain name, or of a reference that starts with `//`. */
const AUTHORITY =
  /^(?:(?<scheme>(?:https?|wss?|ftp|file):)|(?=[/\\]{2}))[/\\]*(?<authority>[^/\\?#]*)/iu;

/**
 * `URL.parse` for untrusted text. It also returns null for a host that is far too long to exist,
 * because converting an international host takes quadratic time.
 */
export function parseUrl(text: string, base?: string): URL | null {
  const { authority = "", scheme = base ?? "" } =
    AUTHORITY.exec(text.replace(IGNORED, ""))?.groups ?? {};
  // A file URL has no user name, so its whole authority is converted.
  const hostAt = /^file:/iu.test(scheme) ? 0 : authority.lastIndexOf("@") + 1;
  return authority.length - hostAt > MAX_HOST_CHARS
    ? null
    : URL.parse(text, base);
}
