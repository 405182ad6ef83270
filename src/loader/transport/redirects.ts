import { escaped } from "../../common/errors.js";
import { parseUrl } from "../../util/formats/url.js";
import type { RequestScope } from "../../common/ports.js";
import {
  LoaderError,
  refuse,
  textWithDetail,
  withDetail,
  withRedirect,
} from "../error.js";
import { hostOf, parseHost } from "../reference/host.js";
import type { HttpRequest, HttpResponse, Send } from "./transport.js";

const MAX_HOPS = 5;
const REDIRECT_STATUSES = [301, 302, 303, 307, 308];
/**
 * Headers that may be sent to another origin. An allowlist, so that an unknown header cannot leak a
 * credential.
 */
const CROSS_ORIGIN_HEADERS = [
  "accept",
  "accept-encoding",
  "if-none-match",
  "range",
  "user-agent",
];

/**
 * Follows up to 5 redirects of a GET or HEAD request, never from https to http. Redirects of other
 * methods are returned to the caller. Only allowlisted headers go to another origin, and dropped
 * headers stay dropped even if a later redirect returns to the first origin.
 * @param admit called with each redirect target before the request is sent; throws to refuse the
 * target, and may return a normalized URL to request instead
 * @throws LoaderError redirect-refused, answer-invalid, and any error from `send` or `admit`
 */
export function withRedirects(
  send: Send,
  admit: (url: URL) => Promise<URL | undefined> | URL | undefined,
): Send {
  return async (first, scope) => {
    let request = first;
    for (let hops = 0; ; hops++) {
      const response = await sendHop(send, request, first, scope);
      if (!shouldFollow(request, response))
        return request.url.origin === first.url.origin
          ? response
          : { ...response, body: redirectedBody(response, first) };
      await response.discard();
      const target = targetOf(request.url, response, first.url);
      if (hops === MAX_HOPS)
        throw redirectRefusal(
          first.url,
          `more than ${MAX_HOPS} redirects`,
          target,
        );
      const url = (await admit(target)) ?? target;
      request = { ...request, url, headers: headersFor(url, request) };
    }
  };
}

/**
 * Sends one request of a redirect chain. The cause of a cross-origin failure goes only to the
 * operator, because it would let the redirecting server's owner probe the target's ports and
 * certificate.
 */
async function sendHop(
  send: Send,
  request: HttpRequest,
  first: HttpRequest,
  scope: RequestScope,
): Promise<HttpResponse> {
  try {
    return await send(request, scope);
  } catch (thrown) {
    throw request.url.origin === first.url.origin
      ? thrown
      : maskCrossOriginError(thrown, first);
  }
}

/** Streams a cross-origin response body. Errors name that server only in their detail. */
async function* redirectedBody(
  response: HttpResponse,
  first: HttpRequest,
): AsyncGenerator<Uint8Array, void, undefined> {
  try {
    yield* response.body;
  } catch (thrown) {
    throw maskCrossOriginError(thrown, first);
  }
}

function maskCrossOriginError(thrown: unknown, first: HttpRequest): unknown {
  if (!(thrown instanceof LoaderError) || thrown.code === "resolve-cancelled")
    return thrown;
  const outcome =
    thrown.code === "plain-http-refused"
      ? " over http, which --insecure-registry does not allow"
      : ", and that request failed";
  return new LoaderError(
    thrown.code,
    `${hostOf(first.url)} redirected to another server${outcome}`,
    {
      cause: thrown,
      detail: textWithDetail(thrown),
    },
  );
}

function shouldFollow(request: HttpRequest, response: HttpResponse): boolean {
  return (
    REDIRECT_STATUSES.includes(response.status) &&
    (request.method === "GET" || request.method === "HEAD")
  );
}

/**
 * Returns the redirect target, normalized so that policy checks see the same URL that is requested.
 */
function targetOf(from: URL, response: HttpResponse, first: URL): URL {
  const [text, ...others] = response.headers("location");
  if (
    text === undefined ||
    others.length > 0 ||
    parseUrl(text, from.href) === null
  ) {
    throw withRedirect(
      refuse(
        "answer-invalid",
        `${hostOf(first)}: HTTP ${response.status} without a valid Location header`,
      ),
      from.origin === first.origin ? null : hostOf(from),
    );
  }
  const target = new URL(text, from);
  if (target.protocol !== "https:" && target.protocol !== "http:")
    throw refuse(
      "redirect-refused",
      `${hostOf(first)}: redirect to ${escaped(target.protocol)}`,
    );
  if (target.username !== "" || target.password !== "")
    throw redirectRefusal(
      first,
      "redirect with a user name or password",
      target,
    );
  if (from.protocol === "https:" && target.protocol === "http:")
    throw redirectRefusal(
      first,
      `redirect from https to http${target.host === from.host ? ": a proxy in front of the server has to set X-Forwarded-Proto" : ""}`,
      target,
    );
  const host = parseHost(target.hostname);
  if (host.kind === "error")
    throw withDetail(
      redirectRefusal(first, "redirect to an invalid host", target),
      host.message,
    );
  target.hostname = host.value;
  target.hash = "";
  return target;
}

function headersFor(target: URL, request: HttpRequest): HttpRequest["headers"] {
  if (target.origin === request.url.origin) return request.headers;
  return Object.fromEntries(
    Object.entries(request.headers).filter(([name]) =>
      CROSS_ORIGIN_HEADERS.includes(name),
    ),
  );
}

/** Formats a URL for messages, omitting user info and query, which may contain secrets. */
function locationOf(url: URL): string {
  return escaped(`${url.origin}${url.pathname}`);
}

function redirectRefusal(first: URL, reason: string, target: URL): LoaderError {
  return withRedirect(
    refuse("redirect-refused", `${hostOf(first)}: ${reason}`),
    locationOf(target),
  );
}
