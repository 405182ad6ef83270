import type { Dispatcher } from "undici";

import { errnoOf } from "../common/errors.js";
import type { PhaseTimeouts } from "../common/ports.js";
import type { Proxy } from "../util/proxies.js";
import type { Connection } from "./connections/connections.js";
import {
  type EgressFailure,
  failureOf,
  overBudget,
  refused,
  timedOut,
} from "./failure.js";
import {
  checkHeaderLimits,
  type Headers,
  headersToSend,
  MAX_HEADER_BYTES,
  withoutHeaders,
  withoutHopByHop,
} from "./headers.js";
import { proxyRefusal } from "./connections/proxy.js";
import type { Hop } from "./redirect.js";
import type { ResponseBody } from "./response-body.js";
import { aboutHost } from "./target.js";

export interface HttpResponse {
  readonly status: number;
  readonly headers: Headers;
  readonly body: Uint8Array;
}

/** Without a limit, a server could send 1xx responses forever. */
const MAX_INTERIM_RESPONSES = 8;

/**
 * Sends one request. A compressed body is returned as is, with its Content-Encoding.
 * @param body receives the response body, replacing its previous content
 * @param signal closes the connection on abort; any failure also closes it
 * @throws EgressFailure
 */
export async function exchange(
  connection: Connection,
  hop: Hop,
  body: ResponseBody,
  signal: AbortSignal,
): Promise<HttpResponse> {
  const { origin, pathname, search } = hop.target.url;
  // An https request travels in a tunnel, which the proxy cannot read.
  const proxy = hop.target.scheme === "http" ? connection.dialled.proxy : null;
  const close = (): void => connection.close();
  signal.addEventListener("abort", close);
  try {
    signal.throwIfAborted();
    connection.expectResponse();
    const response = await new Promise<HttpResponse>((resolve, reject) => {
      connection.client.dispatch(
        {
          method: hop.method,
          path: `${proxy === null ? "" : origin}${pathname}${search}`,
          headers: forProxy(headersToSend(hop.headers), proxy).flat(),
          body: hop.body.length === 0 ? null : hop.body,
        },
        collect(body, hop.timeouts ?? {}, resolve, reject),
      );
    });
    if (proxy !== null && response.status === 407)
      throw proxyRefusal(response.status, hop.target);
    return response;
  } catch (thrown) {
    close();
    throw toEgressFailure(thrown, hop);
  } finally {
    signal.removeEventListener("abort", close);
  }
}

/** Ensures that the proxy receives only the operator's proxy credentials, never a module's. */
function forProxy(headers: Headers, proxy: Proxy | null): Headers {
  if (proxy === null) return headers;
  const others = withoutHeaders(headers, ["proxy-authorization"]);
  if (proxy.authorization === null) return others;
  return [...others, ["proxy-authorization", proxy.authorization]];
}

function collect(
  body: ResponseBody,
  { betweenBytesMs, firstByteMs }: PhaseTimeouts,
  resolve: (response: HttpResponse) => void,
  reject: (error: Error) => void,
): Dispatcher.DispatchHandler {
  let interimResponses = 0;
  let status = 0;
  let headers: Headers = [];
  let isWaitingForMemory = false;
  const startTimer = (
    ms: number | undefined,
    phase: "between-bytes" | "first-byte",
  ): NodeJS.Timeout | undefined =>
    ms === undefined
      ? undefined
      : setTimeout(() => {
          if (!isWaitingForMemory) reject(timedOut(phase));
        }, ms);
  let timer = startTimer(firstByteMs, "first-byte");
  const complete = (): void => {
    clearTimeout(timer);
    resolve({ status, headers, body: body.bytes });
  };
  body.clear();
  return {
    onRequestStart: () => undefined,
    onResponseStart(controller, statusCode) {
      if (statusCode < 200) {
        interimResponses += 1;
        if (interimResponses > MAX_INTERIM_RESPONSES)
          throw overBudget("the server sent too many interim (1xx) responses");
        return;
      }
      clearTimeout(timer);
      timer = startTimer(betweenBytesMs, "between-bytes");
      const all = pairsOf(controller.rawHeaders as Buffer[]);
      checkHeaderLimits(all, "the response");
      status = statusCode;
      headers = withoutHopByHop(all);
    },
    onResponseData(controller, chunk) {
      timer?.refresh();
      const granted = body.append(chunk);
      if (granted === undefined) return;
      isWaitingForMemory = true;
      controller.pause();
      void granted.then(() => {
        isWaitingForMemory = false;
        // This restarts a timer that has fired, but not one that was cleared.
        timer?.refresh();
        controller.resume();
      });
    },
    onResponseEnd: complete,
    onResponseError(_, error) {
      clearTimeout(timer);
      // 204 and 304 responses have no body, but undici waits for one if Content-Length is set.
      if (status === 204 || status === 304) complete();
      else reject(error);
    },
  };
}

function pairsOf(raw: readonly Buffer[]): Headers {
  const texts = raw.map((bytes) => bytes.toString("latin1"));
  return Array.from({ length: texts.length / 2 }, (_, index) => [
    texts[2 * index] ?? "",
    texts[2 * index + 1] ?? "",
  ]);
}

function toEgressFailure(thrown: unknown, { target }: Hop): EgressFailure {
  const code = errnoOf(thrown);
  if (code === "UND_ERR_INVALID_ARG")
    return refused("the request has a header that is not valid");
  if (code === "UND_ERR_HEADERS_OVERFLOW")
    return overBudget(
      `the response has more than ${MAX_HEADER_BYTES} header bytes`,
    );
  return failureOf(
    thrown,
    aboutHost(target, (host) => `${host} sent no valid response`),
  );
}
