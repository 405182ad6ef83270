import assert from "node:assert";
import { EventEmitter } from "node:events";
import type {
  IncomingHttpHeaders,
  ServerHttp2Session,
  ServerHttp2Stream,
} from "node:http2";

import type { Server } from "@grpc/grpc-js";

/** Runs before grpc-js handles a call, and may modify the headers that grpc-js then reads. */
export type CallListener = (
  stream: ServerHttp2Stream,
  headers: IncomingHttpHeaders,
) => void;

/**
 * Calls `listener` as soon as a call's headers arrive. Interceptors are too late: grpc-js reads
 * some headers first, and runs them only once the request is complete. So this hooks into its
 * private HTTP/2 servers, which must already exist.
 * @throws Error if there is no HTTP/2 server, which means an incompatible grpc-js version
 */
export function beforeEveryCall(server: Server, listener: CallListener): void {
  for (const http2Server of http2ServersOf(server)) {
    http2Server.prependListener("stream", listener);
  }
}

/**
 * Calls `listener` for every connection, synchronously within `injectConnection`. The HTTP/2
 * servers must already exist, as for {@link beforeEveryCall}.
 */
export function onEverySession(
  server: Server,
  listener: (session: ServerHttp2Session) => void,
): void {
  for (const http2Server of http2ServersOf(server))
    http2Server.on("session", listener);
}

/** HTTP/2 flow control windows, per request and per connection. */
export const requestWindowBytes = 1 << 18;
const connectionWindowBytes = 4 << 20;

/**
 * Enlarges the flow control windows. With HTTP/2's default of 64 KB, a 1 MB request spends most of
 * its time waiting for window updates. A paused request buffers up to one request window.
 */
export function widenWindows(session: ServerHttp2Session): void {
  session.settings({ initialWindowSize: requestWindowBytes });
  session.setLocalWindowSize(connectionWindowBytes);
}

function http2ServersOf(server: Server): EventEmitter[] {
  const servers: unknown = Reflect.get(server, "http2Servers");
  const emitters = servers instanceof Map ? [...servers.keys()] : [];
  assert(
    emitters.length > 0 && emitters.every(isEventEmitter),
    "grpc-js has no HTTP/2 server of a known kind",
  );
  return emitters;
}

function isEventEmitter(value: unknown): value is EventEmitter {
  return value instanceof EventEmitter;
}
