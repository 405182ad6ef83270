import { escaped } from "../../common/errors.js";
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
const REDIRECTS = [301, 302, 303, 307, 308];
/** What may go to another origin. A credential is in none of these, nor in a header not thought of. */
const HARMLESS = [
  "accept",
  "accept-encoding",
  "if-none-match",
  "range",
  "user-agent",
];

/**
 * Follows the redirects of GET and HEAD requests, at most 5, never from https to http; those of
 * other methods are given back as they came. Only harmless headers go to another origin, and what
 * was dropped once stays dropped, even on the way back.
 * @param admit is asked about each URL a redirect leads to before anything is sent there; throws to
 *   refuse it, and may give another spelling of it, which is then what is asked
 * @throws LoaderError redirect-refused, answer-invalid, and what `send` and `admit` throw
 */
export function following(
  send: Send,
  admit: (url: URL) => Promise<URL | undefined> | URL | undefined,
): Send {
  return async (first, scope) => {
    let request = first;
    for (let hops = 0; ; hops++) {
      const response = await sendHop(send, request, first, scope);
      if (!isToBeFollowed(request, response))
        return request.url.origin === first.url.origin
          ? response
          : { ...response, body: redirectedBody(response, first) };
      await response.discard();
      const target = targetOf(request.url, response, first.url);
      if (hops === MAX_HOPS)
        throw refused(first.url, `more than ${MAX_HOPS} redirects`, target);
      const url = (await admit(target)) ?? target;
      request = { ...request, url, headers: headersFor(url, request) };
    }
  };
}

/**
 * Why another server gave no answer would tell of it: its ports and its certificate, to who sent us
 * there. The operator alone is told.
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
      : failedElsewhere(thrown, first);
  }
}

/** The body of a response from another origin, whose failures name that server in the detail only. */
async function* redirectedBody(
  response: HttpResponse,
  first: HttpRequest,
): AsyncGenerator<Uint8Array, void, undefined> {
  try {
    yield* response.body;
  } catch (thrown) {
    throw failedElsewhere(thrown, first);
  }
}

function failedElsewhere(thrown: unknown, first: HttpRequest): unknown {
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

function isToBeFollowed(request: HttpRequest, response: HttpResponse): boolean {
  return (
    REDIRECTS.includes(response.status) &&
    (request.method === "GET" || request.method === "HEAD")
  );
}

/** Where a redirect leads, written in the one way that fences see and that is dialled. */
function targetOf(from: URL, response: HttpResponse, first: URL): URL {
  const [text, ...others] = response.headers("location");
  if (
    text === undefined ||
    others.length > 0 ||
    !URL.canParse(text, from.href)
  ) {
    throw withRedirect(
      refuse(
        "answer-invalid",
        `${hostOf(first)}: HTTP ${response.status} without a location that can be read`,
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
    throw refused(first, "redirect with a user name or password", target);
  if (from.protocol === "https:" && target.protocol === "http:")
    throw refused(
      first,
      `redirect from https to http${target.host === from.host ? ": a proxy in front of the server has to set X-Forwarded-Proto" : ""}`,
      target,
    );
  const host = parseHost(target.hostname);
  if (host.kind === "error")
    throw withDetail(
      refused(first, "redirect to an invalid host", target),
      host.message,
    );
  target.hostname = host.value;
  target.hash = "";
  return target;
}

function headersFor(target: URL, request: HttpRequest): HttpRequest["headers"] {
  if (target.origin === request.url.origin) return request.headers;
  return Object.fromEntries(
    Object.entries(request.headers).filter(([name]) => HARMLESS.includes(name)),
  );
}

/** Without user info and query, which may be secrets. */
function locationOf(url: URL): string {
  return escaped(`${url.origin}${url.pathname}`);
}

function refused(first: URL, reason: string, target: URL): LoaderError {
  return withRedirect(
    refuse("redirect-refused", `${hostOf(first)}: ${reason}`),
    locationOf(target),
  );
}
