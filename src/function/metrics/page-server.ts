import {
  createServer,
  type IncomingMessage,
  type Server,
  type ServerResponse,
} from "node:http";
import type { Socket } from "node:net";

import { errorText } from "../../common/errors.js";
import type { Logger } from "../../common/ports.js";
import { bind, type ListenAddress } from "../server/listen-address.js";

/** An answer to GET. */
export interface Page {
  readonly status: number;
  /** With version and charset. */
  readonly contentType: string;
  readonly body: string;
}

/** Makes the page at a path, for an Accept header. What it throws is a 500. */
export type Route = (accept: string | undefined) => Page | Promise<Page>;

/** A server of pages that listens. It alone keeps no process alive. */
export interface PageServer {
  /** With the port really chosen, such as `[::]:8080`. */
  readonly address: string;
  /** Accepts nothing more and ends every connection, idle or not. Never rejects. */
  close(): Promise<void>;
}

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
  const server = createBoundedServer((request, response) => {
    void answer(request, response, routes, logger);
  });
  const bound = await bind(server, address, flag);
  server.unref();
  server.on("error", (error) => {
    logger.error({ reason: errorText(error) }, "cannot accept connections");
  });
  return {
    address: bound,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
}

/** Whoever connects is a stranger: a scraper needs far less than any of these. */
function createBoundedServer(
  listener: (request: IncomingMessage, response: ServerResponse) => void,
): Server {
  const server = createServer(
    {
      maxHeaderSize: 8192,
      headersTimeout: 5000,
      requestTimeout: 10_000,
      keepAliveTimeout: 5000,
      // How often the first two timeouts are looked at; by default only every 30 s.
      connectionsCheckingInterval: 1000,
    },
    listener,
  );
  // Who asks, but does not read the answers, must not keep them in our memory.
  server.timeout = 10_000;
  server.maxHeadersCount = 64;
  boundConnections(server, 64);
  // Also how many pages one client may have us write before it has read the first.
  server.maxRequestsPerSocket = 16;
  server.on("connection", (socket) => socket.unref());
  return server;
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

/**
 * Keeps at most `max` connections of `server` open, by closing an older one for each that is too
 * many: whoever holds idle ones must not keep the kubelet out.
 */
function boundConnections(server: Server, max: number): void {
  /** The oldest first, with how many requests have no whole answer yet. */
  const open = new Map<Socket, number>();
  server.on("connection", (socket: Socket) => {
    if (open.size >= max) {
      const victim = chooseVictim(open);
      // Now, for it is closed later.
      if (victim !== undefined) open.delete(victim);
      victim?.destroy();
    }
    open.set(socket, 0);
    socket.once("close", () => open.delete(socket));
  });
  server.on(
    "request",
    ({ socket }: IncomingMessage, response: ServerResponse) => {
      add(socket, 1);
      response.once("close", () => {
        add(socket, -1);
      });
    },
  );

  function add(socket: Socket, change: number): void {
    const requests = open.get(socket);
    if (requests !== undefined) open.set(socket, requests + change);
  }
}

/**
 * One of the address that has most of them, so that nobody is hurt by the crowd of another; there
 * the oldest that waits for no answer, or else the oldest.
 */
function chooseVictim(open: ReadonlyMap<Socket, number>): Socket | undefined {
  const perAddress = new Map<string | undefined, number>();
  for (const { remoteAddress } of open.keys()) {
    perAddress.set(remoteAddress, (perAddress.get(remoteAddress) ?? 0) + 1);
  }
  const most = Math.max(...perAddress.values());
  const crowd = [...open].filter(
    ([{ remoteAddress }]) => perAddress.get(remoteAddress) === most,
  );
  const [victim] =
    crowd.find(([, requests]) => requests === 0) ?? crowd[0] ?? [];
  return victim;
}
