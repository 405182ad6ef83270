import {
  createServer,
  type IncomingMessage,
  type ServerResponse,
} from "node:http";

import { errorText } from "../../common/errors.js";
import type { Logger } from "../../common/ports.js";
import {
  HTTP_LIMITS,
  type HttpListener,
  listenBounded,
} from "../server/bounded-http.js";
import type { ListenAddress } from "../server/listen-address.js";

/** An answer to GET. */
export interface Page {
  readonly status: number;
  /** With version and charset. */
  readonly contentType: string;
  readonly body: string;
}

/** Makes the page at a path, for an Accept header. What it throws is a 500. */
export type Route = (accept: string | undefined) => Page | Promise<Page>;

export type PageServer = HttpListener;

/**
 * Serves pages over plain HTTP to anybody who can connect, and nothing but pages.
 * @param routes by path, `/metrics`
 * @param flag where the operator gave the address
 * @throws FunctionError start-refused
 */
export async function startPageServer(
  address: ListenAddress,
  flag: string,
  routes: ReadonlyMap<string, Route>,
  logger: Logger,
): Promise<PageServer> {
  const server = createServer(HTTP_LIMITS, (request, response) => {
    void answer(request, response, routes, logger);
  });
  return await listenBounded(server, address, flag, logger);
}

async function answer(
  request: IncomingMessage,
  response: ServerResponse,
  routes: ReadonlyMap<string, Route>,
  logger: Logger,
): Promise<void> {
  const path = pathOf(request);
  const route = routes.get(path);
  if (route === undefined) {
    refuse(response, 404, "not found");
    return;
  }
  if (request.method !== "GET" && request.method !== "HEAD") {
    response.setHeader("allow", "GET, HEAD");
    refuse(response, 405, "method not allowed");
    return;
  }
  try {
    const page = await route(request.headers.accept);
    send(response, page.status, page.contentType, page.body);
  } catch (thrown) {
    logger.error({ path, reason: errorText(thrown) }, "cannot make a page");
    refuse(response, 500, "internal error");
  }
}

function pathOf(request: IncomingMessage): string {
  const target = request.url ?? "";
  const end = target.indexOf("?");
  return end === -1 ? target : target.slice(0, end);
}

/** Ends the connection too, for otherwise the request's body would be read to its end. */
function refuse(response: ServerResponse, status: number, text: string): void {
  response.setHeader("connection", "close");
  send(response, status, "text/plain; charset=utf-8", `${text}\n`);
}

/** Node sends no body to HEAD. */
function send(
  response: ServerResponse,
  status: number,
  contentType: string,
  body: string,
): void {
  response.writeHead(status, {
    "content-type": contentType,
    "content-length": Buffer.byteLength(body),
  });
  response.end(body);
}
