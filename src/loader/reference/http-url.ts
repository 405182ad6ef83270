import { quoted } from "../../common/errors.js";
import { parseUrl } from "../../util/formats/url.js";
import type { HttpUrl, Parsed } from "../../common/ports.js";
import { allowsPlainHttp, parseHost } from "./host.js";

const MAX_CHARS = 4096;
const SCHEME = /^(?<scheme>[a-z][a-z0-9+.-]*):\/\//iu;
/** A URL parser silently drops or rewrites these characters. */
const NOT_ALLOWED = /[\s\p{C}\\]/u;
/**
 * Percent-encoded characters that need no escaping in a path. `+` stays escaped, because some
 * servers treat it as a space.
 */
const NEEDLESSLY_ENCODED = /%(?:24|26|2C|3A|3B|3D|40)/gu;

/**
 * Parses the URL of a module or module manifest. It must use https, or http with a loopback host or
 * a host in `insecureHosts` (--insecure-registry).
 *
 * The WHATWG parser resolves `..`, `%2e%2e` and alternative host spellings before any policy check
 * or fetch, and the path is then canonicalized. Paths that servers interpret differently are
 * refused: an encoded slash, backslash or control character, an empty segment, or a dot segment
 * with parameters. Error messages never include user info or the query string.
 */
export function parseHttpUrl(
  text: string,
  insecureHosts: readonly string[] = [],
): Parsed<HttpUrl> {
  if (text.length > MAX_CHARS) return tooLong(text);
  const problem = findSyntaxProblem(text);
  if (problem !== undefined) return error(problem);
  const { protocol, username, password, hostname, port, pathname, search } =
    new URL(text);
  if (username !== "" || password !== "")
    return error("a URL with a user name or password is refused");
  const host = parseHost(hostname);
  if (host.kind === "error") return host;
  if (port === "0") return error("port 0 is refused");
  const authority = port === "" ? host.value : `${host.value}:${port}`;
  if (protocol === "http:" && !allowsPlainHttp(authority, insecureHosts)) {
    return error(
      `http is for localhost, 127.0.0.0/8, [::1] and the hosts in --insecure-registry only, expected https for host ${quoted(host.value, MAX_CHARS)}`,
    );
  }
  const path = canonicalPath(pathname);
  if (path.kind === "error") return path;
  const location = `${protocol}//${authority}${path.value}`;
  const href = `${location}${search}`;
  // Percent-encoding can make the URL up to nine times longer.
  if (href.length > MAX_CHARS) return tooLong(href);
  return { kind: "ok", value: { href, location } };
}

/** Checks the URL's syntax before parsing. `new URL` accepts every string that passes. */
function findSyntaxProblem(text: string): string | undefined {
  const scheme = SCHEME.exec(text)?.groups?.["scheme"];
  if (scheme === undefined)
    return "expected a URL such as https://example.com/fn.wasm";
  if (!/^https?$/iu.test(scheme))
    return `expected a URL with https, got ${quoted(scheme)}`;
  const character = NOT_ALLOWED.exec(text)?.[0];
  if (character !== undefined)
    return `a URL must not contain ${quoted(character)}`;
  if (text.includes("#")) return "a URL with a fragment (#) is refused";
  if (parseUrl(text) === null)
    return "the URL does not parse, expected one such as https://example.com/fn.wasm";
  return undefined;
}

/**
 * Decodes and re-encodes each segment. Servers treat `/s%65cure` and `/secure` as the same path, so
 * policies must too.
 */
function canonicalPath(pathname: string): Parsed<string> {
  const segments = pathname.slice(1).split("/");
  const encoded: string[] = [];
  for (const [at, segment] of segments.entries()) {
    const decoded = decode(segment);
    if (decoded === undefined)
      return error(
        "the path has a percent-encoded sequence that is not valid UTF-8",
      );
    if (/[/\\\p{Cc}]/u.test(decoded)) {
      return error(
        "the path has an encoded slash, backslash or control character, which servers read in different ways",
      );
    }
    // Many servers merge slashes, so `//secure` would be an alias of `/secure`.
    if (decoded === "" && at < segments.length - 1)
      return error('the path has an empty segment ("//")');
    // Servlet containers drop everything after `;` before resolving, so `/a/..;/secure` is
    // `/secure`.
    if (/^\.{0,2};/u.test(decoded)) {
      return error(
        'the path has a segment "", "." or ".." with parameters after it (";"), which servers read in different ways',
      );
    }
    encoded.push(
      encodeURIComponent(decoded).replace(
        NEEDLESSLY_ENCODED,
        decodeURIComponent,
      ),
    );
  }
  return { kind: "ok", value: `/${encoded.join("/")}` };
}

function decode(segment: string): string | undefined {
  try {
    return decodeURIComponent(segment);
  } catch {
    return undefined;
  }
}

function tooLong(url: string) {
  return error(
    `the URL is ${url.length} characters long, expected at most ${MAX_CHARS}`,
  );
}

function error(message: string): { kind: "error"; message: string } {
  return { kind: "error", message };
}
