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

/** The response to a GET request. */
export interface HttpResponse {
  readonly status: number;
  /** Includes any version and charset. */
  readonly contentType: string;
  readonly body: string;
}

/** Handles a GET request for one path. An exception becomes a 500 response. */
export type Route = (
  accept: string | undefined,
) => HttpResponse | Promise<HttpResponse>;

/**
 * Serves read-only endpoints (GET and HEAD) over plain HTTP, without authentication.
 * @param routes handlers by path, such as `/metrics`
 * @param flag the flag that set the address, for error messages
 * @throws FunctionError start-refused
 */
export async function startHttpServer(
  address: ListenAddress,
  flag: string,
  routes: ReadonlyMap<string, Route>,
  logger: Logger,
): Promise<HttpListener> {
  const server = createServer(HTTP_LIMITS, (request, response) => {
    void handle(request, response, routes, logger);
  });
  return await listenBounded(server, address, flag, logger);
}

async function handle(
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
    const result = await route(request.headers.accept);
    send(response, result.status, result.contentType, result.body);
  } catch (thrown) {
    logger.error({ path, reason: errorText(thrown) }, "HTTP endpoint failed");
    refuse(response, 500, "internal error");
  }
}

function pathOf(request: IncomingMessage): string {
  const target = request.url ?? "";
  const end = target.indexOf("?");
  return end === -1 ? target : target.slice(0, end);
}

/**
 * Sends an error response. Also closes the connection, so that Node does not read the whole request
 * body.
 */
function refuse(response: ServerResponse, status: number, text: string): void {
  response.setHeader("connection", "close");
  send(response, status, "text/plain; charset=utf-8", `${text}\n`);
}

/** Sends a response. Node omits the body for HEAD requests. */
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
