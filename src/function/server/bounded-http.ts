/** Limits for the HTTP listeners that any pod can connect to. */
import type { IncomingMessage, Server, ServerResponse } from "node:http";
import type { Socket } from "node:net";

import { errorText } from "../../common/errors.js";
import type { Logger } from "../../common/ports.js";
import { bind, type ListenAddress } from "./listen-address.js";

/** Timeouts and size limits for `createServer`. Legitimate clients stay far below them. */
export const HTTP_LIMITS = {
  maxHeaderSize: 8192,
  headersTimeout: 5000,
  requestTimeout: 10_000,
  keepAliveTimeout: 5000,
  // How often `headersTimeout` and `requestTimeout` are checked; the default is 30 s.
  connectionsCheckingInterval: 1000,
} as const;

const MAX_CONNECTIONS = 64;

/** A listening server. It does not keep the process alive. */
export interface HttpListener {
  /** The bound address, with the actual port, such as `[::]:8080`. */
  readonly address: string;
  /** Stops accepting, and closes every connection, idle or not. Never rejects. */
  close(): Promise<void>;
}

/** The open connections, oldest first, with their number of unfinished responses. */
type Connections = Map<Socket, number>;

/**
 * Starts an HTTP or HTTPS server that was created with {@link HTTP_LIMITS}.
 * @param flag the flag that set the address, for error messages
 * @throws FunctionError start-refused
 */
export async function listenBounded(
  server: Server,
  address: ListenAddress,
  flag: string,
  logger: Logger,
): Promise<HttpListener> {
  // Time out a client that does not read, so that its responses do not stay in memory.
  server.timeout = 10_000;
  server.maxHeadersCount = 64;
  // This also limits how many responses one client can have pending.
  server.maxRequestsPerSocket = 16;
  const open = boundConnections(server);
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
        for (const socket of open.keys()) socket.destroy();
      }),
  };
}

/**
 * Closes an older connection for each new connection above the limit, so that idle connections
 * cannot lock out the kubelet or a peer.
 */
function boundConnections(server: Server): Connections {
  const open: Connections = new Map();
  server.on("connection", (socket: Socket) => {
    if (open.size >= MAX_CONNECTIONS) {
      const victim = chooseVictim(open);
      // Remove the evicted connection now, because its `close` event fires later.
      if (victim !== undefined) open.delete(victim);
      victim?.destroy();
    }
    open.set(socket.unref(), 0);
    socket.once("close", () => open.delete(socket));
  });
  server.on("request", (request: IncomingMessage, response: ServerResponse) => {
    // Match by address, because with TLS a request's socket is a wrapper around the accepted TCP
    // socket.
    const { remoteAddress, remotePort } = request.socket;
    const socket = [...open.keys()].find(
      (one) =>
        one.remotePort === remotePort && one.remoteAddress === remoteAddress,
    );
    if (socket === undefined) return;
    add(socket, 1);
    response.once("close", () => {
      add(socket, -1);
    });
  });
  return open;

  function add(socket: Socket, change: number): void {
    const requests = open.get(socket);
    if (requests !== undefined) open.set(socket, requests + change);
  }
}

/**
 * Picks the connection to evict. Of the IP address with the most connections, that is the oldest
 * idle connection, or the oldest if none is idle.
 */
function chooseVictim(open: ReadonlyMap<Socket, number>): Socket | undefined {
  const perAddress = new Map<string | undefined, number>();
  for (const { remoteAddress } of open.keys()) {
    perAddress.set(remoteAddress, (perAddress.get(remoteAddress) ?? 0) + 1);
  }
  const most = Math.max(...perAddress.values());
  const candidates = [...open].filter(
    ([{ remoteAddress }]) => perAddress.get(remoteAddress) === most,
  );
  const [victim] =
    candidates.find(([, requests]) => requests === 0) ?? candidates[0] ?? [];
  return victim;
}
