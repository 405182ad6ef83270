import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import {
  createServer as createTcpServer,
  type Server as TcpServer,
  type Socket,
} from "node:net";

import { freePort } from "../../support/harness/free-port.js";

/** The servers of one test, each on its own port of 127.0.0.1. */
export interface Servers {
  /** Starts an HTTP server and returns its port. */
  http(handler: RequestListener): Promise<number>;
  /** Starts a TCP server and returns its port. */
  tcp(accept: (socket: Socket) => void): Promise<number>;
  /** Starts an existing server and returns its port. */
  add(server: TcpServer): Promise<number>;
  /** Total number of connections accepted by all servers. */
  readonly connections: number;
  /** Number of connections that are still open. */
  readonly openConnections: number;
  close(): Promise<void>;
}

export function createServers(): Servers {
  const all: TcpServer[] = [];
  const sockets = new Set<Socket>();
  let connections = 0;

  async function add(server: TcpServer): Promise<number> {
    all.push(server);
    server.on("connection", (socket: Socket) => {
      connections += 1;
      sockets.add(socket);
      socket.on("error", () => undefined);
      socket.on("close", () => sockets.delete(socket));
    });
    const port = await freePort();
    server.listen(port, "127.0.0.1");
    await once(server, "listening");
    return port;
  }

  return {
    http: (handler) => add(createServer(handler)),
    tcp: (accept) => add(createTcpServer(accept)),
    add,
    get connections() {
      return connections;
    },
    get openConnections() {
      return sockets.size;
    },
    async close() {
      for (const socket of sockets) socket.destroy();
      await Promise.all(
        all.map((server) => {
          const closed = once(server, "close");
          server.close();
          return closed;
        }),
      );
    },
  };
}
