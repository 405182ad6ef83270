import { once } from "node:events";
import {
  createServer,
  type IncomingMessage,
  request as sendRequest,
  type Server,
} from "node:http";
import { createServer as createTlsServer } from "node:https";
import { connect, type Socket } from "node:net";

import { freePort } from "./harness/free-port.js";

/** A local HTTP proxy that routes every target to a local port. */
export interface ConnectProxy {
  /** `127.0.0.1:<port>`, or `localhost:<port>` with TLS, to match the certificate. */
  readonly authority: string;
  /** The `host:port` of each CONNECT request, in order. */
  readonly targets: readonly string[];
  /** The method and URL of each request that it received without CONNECT. */
  readonly forwarded: readonly string[];
  /** The `user:password` of each request, or null without Proxy-Authorization. */
  readonly logins: readonly (string | null)[];
  stop(): Promise<void>;
}

/**
 * Starts a proxy on a free port.
 * @param route returns the local port for a target, or the status to refuse it with
 * @param tls PEM; default plain HTTP
 */
export async function startConnectProxy(
  route: (
    target: string,
    kind: "connect" | "forward",
  ) => { port: number } | { status: number },
  tls?: { key: string; cert: string },
): Promise<ConnectProxy> {
  const targets: string[] = [];
  const forwarded: string[] = [];
  const logins: (string | null)[] = [];
  const sockets = new Set<Socket>();
  const track = (socket: Socket): void => {
    sockets.add(socket);
    socket.on("error", () => undefined);
    socket.once("close", () => sockets.delete(socket));
  };
  const server: Server =
    tls === undefined ? createServer() : createTlsServer(tls);
  server.on("connection", track);
  server.on("request", (request, response) => {
    const { host, pathname } = new URL(request.url ?? "");
    forwarded.push(`${request.method ?? ""} ${request.url ?? ""}`);
    logins.push(loginOf(request));
    const routed = route(host, "forward");
    if ("status" in routed) return void response.writeHead(routed.status).end();
    const { method, headers } = request;
    const target = { host: "127.0.0.1", port: routed.port, path: pathname };
    const upstream = sendRequest(
      { ...target, method, headers, agent: false },
      (upstreamResponse) =>
        upstreamResponse.pipe(
          response.writeHead(
            upstreamResponse.statusCode ?? 502,
            upstreamResponse.headers,
          ),
        ),
    );
    request.pipe(upstream).on("error", () => response.destroy());
  });
  server.on("connect", (request: IncomingMessage, client: Socket) => {
    const target = request.url ?? "";
    targets.push(target);
    logins.push(loginOf(request));
    const routed = route(target, "connect");
    if ("status" in routed) {
      client.end(`HTTP/1.1 ${routed.status} No\r\ncontent-length: 0\r\n\r\n`);
      return;
    }
    const upstream = connect(routed.port, "127.0.0.1", () => {
      client.write("HTTP/1.1 200 OK\r\n\r\n");
      upstream.pipe(client).pipe(upstream);
    });
    track(upstream);
    client.on("error", () => upstream.destroy());
    client.once("close", () => upstream.destroy());
    upstream.once("close", () => client.destroy());
  });
  const port = await freePort();
  server.listen(port, "127.0.0.1");
  await once(server, "listening");
  return {
    authority: `${tls === undefined ? "127.0.0.1" : "localhost"}:${port}`,
    targets,
    forwarded,
    logins,
    async stop() {
      const closed = once(server, "close");
      server.close();
      for (const socket of sockets) socket.destroy();
      await closed;
    },
  };
}

function loginOf({ headers }: IncomingMessage): string | null {
  const sent = headers["proxy-authorization"];
  return sent === undefined
    ? null
    : Buffer.from(sent.replace("Basic ", ""), "base64").toString();
}
