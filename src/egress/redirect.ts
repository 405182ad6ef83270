import type { PhaseTimeouts } from "../common/ports.js";
import { refused } from "./failure.js";
import { type Headers, withoutHeaders } from "./headers.js";
import { parseTarget, type Target } from "./target.js";

/** One request in a redirect chain. */
export interface Hop {
  readonly target: Target;
  readonly method: string;
  readonly headers: Headers;
  readonly body: Uint8Array;
  readonly timeouts?: PhaseTimeouts | undefined;
}

const REDIRECT_STATUSES = [301, 302, 303, 307, 308];
/**
 * Dropped on a cross-origin redirect, as browsers do. Custom headers such as `x-api-key` are not
 * recognized as credentials.
 */
const CREDENTIAL_HEADERS = ["authorization", "cookie", "proxy-authorization"];
const BODY_HEADERS = [
  "content-encoding",
  "content-language",
  "content-location",
  "content-type",
];

/**
 * Builds the next request for a redirect, following the Fetch standard. Returns `null` if the
 * response is not a redirect.
 * @throws EgressFailure if the Location is invalid or downgrades https to http
 */
export function nextHop(
  hop: Hop,
  response: { readonly status: number; readonly headers: Headers },
): Hop | null {
  const location = response.headers.find(
    ([name]) => name.toLowerCase() === "location",
  )?.[1];
  if (!REDIRECT_STATUSES.includes(response.status) || location === undefined)
    return null;
  const target = parseTarget(percentEncodeBytes(location), hop.target.url);
  if (hop.target.scheme === "https" && target.scheme === "http")
    throw refused("a downgrade from https to http is not allowed");
  const next =
    target.url.origin === hop.target.url.origin
      ? { ...hop, target }
      : {
          ...hop,
          target,
          headers: withoutHeaders(hop.headers, CREDENTIAL_HEADERS),
        };
  return becomesGet(hop.method, response.status) ? asGet(next) : next;
}

/**
 * Percent-encodes non-ASCII bytes. A header value has one character per byte, and the URL parser
 * would encode each character as UTF-8 again.
 */
function percentEncodeBytes(value: string): string {
  return value.replace(
    /[\u0080-\u00ff]/gu,
    (byte) => `%${byte.charCodeAt(0).toString(16).toUpperCase()}`,
  );
}

function becomesGet(method: string, status: number): boolean {
  if (status === 303) return method !== "GET" && method !== "HEAD";
  return (status === 301 || status === 302) && method === "POST";
}

function asGet(hop: Hop): Hop {
  return {
    ...hop,
    method: "GET",
    headers: withoutHeaders(hop.headers, BODY_HEADERS),
    body: new Uint8Array(),
  };
}
