import type { PhaseTimeouts } from "../common/ports.js";
import { refused } from "./failure.js";
import { type Headers, withoutHeaders } from "./headers.js";
import { parseTarget, type Target } from "./target.js";

/** A request on its way to one server. */
export interface Hop {
  readonly target: Target;
  readonly method: string;
  readonly headers: Headers;
  readonly body: Uint8Array;
  readonly timeouts?: PhaseTimeouts | undefined;
}

const REDIRECTS = [301, 302, 303, 307, 308];
/** What browsers drop, too; a key in a header of its own, such as `x-api-key`, is not known for one. */
const CREDENTIALS = ["authorization", "cookie", "proxy-authorization"];
const OF_THE_BODY = [
  "content-encoding",
  "content-language",
  "content-location",
  "content-type",
];

/**
 * The request that an answer leads to, by the fetch standard; `null` = it is no redirect.
 * @throws EgressFailure when it leads where no request goes
 */
export function nextHop(
  hop: Hop,
  answer: { readonly status: number; readonly headers: Headers },
): Hop | null {
  const location = answer.headers.find(
    ([name]) => name.toLowerCase() === "location",
  )?.[1];
  if (!REDIRECTS.includes(answer.status) || location === undefined) return null;
  const target = parseTarget(percentEncodeBytes(location), hop.target.url);
  if (hop.target.scheme === "https" && target.scheme === "http")
    throw refused("it leads from https to http");
  const next =
    target.url.origin === hop.target.url.origin
      ? { ...hop, target }
      : { ...hop, target, headers: withoutHeaders(hop.headers, CREDENTIALS) };
  return becomesGet(hop.method, answer.status) ? asGet(next) : next;
}

/** A header value has one character per byte. The URL parser would encode each as UTF-8 again. */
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
    headers: withoutHeaders(hop.headers, OF_THE_BODY),
    body: new Uint8Array(),
  };
}
