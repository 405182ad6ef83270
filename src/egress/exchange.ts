import type { Dispatcher } from "undici";

import { errnoOf } from "../common/errors.js";
import type { Connection } from "./connections.js";
import {
  type EgressFailure,
  failureOf,
  overBudget,
  refused,
} from "./failure.js";
import {
  boundHeaders,
  type Headers,
  headersToSend,
  MAX_HEADER_BYTES,
  withoutHopByHop,
} from "./headers.js";
import type { Hop } from "./redirect.js";
import type { ResponseBody } from "./response-body.js";
import { aboutHost } from "./target.js";

/** What a server said. */
export interface ServerAnswer {
  readonly status: number;
  readonly headers: Headers;
  readonly body: Uint8Array;
}

/** A server may send status 1xx as often as it likes. */
const MAX_INTERIM_ANSWERS = 8;

/**
 * Sends one request. A body that is compressed although nobody asked for it stays so, with its
 * Content-Encoding.
 * @param body receives the response body, in place of the previous one
 * @param signal closes the connection, as every failure does
 * @throws EgressFailure
 */
export async function exchange(
  connection: Connection,
  hop: Hop,
  body: ResponseBody,
  signal: AbortSignal,
): Promise<ServerAnswer> {
  const { url } = hop.target;
  const close = (): void => connection.close();
  signal.addEventListener("abort", close);
  try {
    signal.throwIfAborted();
    return await new Promise<ServerAnswer>((resolve, reject) => {
      connection.client.dispatch(
        {
          method: hop.method,
          path: `${url.pathname}${url.search}`,
          headers: headersToSend(hop.headers).flat(),
          body: hop.body.length === 0 ? null : hop.body,
        },
        collect(body, resolve, reject),
      );
    });
  } catch (thrown) {
    close();
    throw explain(thrown, hop);
  } finally {
    signal.removeEventListener("abort", close);
  }
}

function collect(
  body: ResponseBody,
  resolve: (answer: ServerAnswer) => void,
  reject: (error: Error) => void,
): Dispatcher.DispatchHandler {
  let interimAnswers = 0;
  let status = 0;
  let headers: Headers = [];
  body.clear();
  return {
    onRequestStart: () => undefined,
    onResponseStart(controller, statusCode) {
      if (statusCode < 200) {
        interimAnswers += 1;
        if (interimAnswers > MAX_INTERIM_ANSWERS)
          throw overBudget("the answer has too many interim answers before it");
        return;
      }
      status = statusCode;
      const all = pairsOf(controller.rawHeaders as Buffer[]);
      boundHeaders(all, "the answer");
      headers = withoutHopByHop(all);
    },
    onResponseData: (_, chunk) => body.append(chunk),
    onResponseEnd: () => resolve({ status, headers, body: body.bytes }),
    onResponseError: (_, error) => reject(error),
  };
}

function pairsOf(raw: readonly Buffer[]): Headers {
  const texts = raw.map((bytes) => bytes.toString("latin1"));
  return Array.from({ length: texts.length / 2 }, (_, index) => [
    texts[2 * index] ?? "",
    texts[2 * index + 1] ?? "",
  ]);
}

function explain(thrown: unknown, { target }: Hop): EgressFailure {
  const code = errnoOf(thrown);
  if (code === "UND_ERR_INVALID_ARG")
    return refused("the request has a header that is not valid");
  if (code === "UND_ERR_HEADERS_OVERFLOW")
    return overBudget(
      `the answer has more than ${MAX_HEADER_BYTES} header bytes`,
    );
  return failureOf(
    thrown,
    aboutHost(target, (host) => `${host} gave no valid answer`),
  );
}
