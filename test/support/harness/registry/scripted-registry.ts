import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { Socket } from "node:net";

import { freePort } from "../free-port.js";
import {
  basicGuard,
  bearerGuard,
  registryError,
  type BearerOptions,
  type Guard,
  type Login,
  type Tokens,
} from "./registry-auth.js";
import {
  createRegistryContent,
  type RegistryContent,
} from "./registry-content.js";
import {
  readRequest,
  sendResponse,
  type ScriptedResponse,
  type Reaction,
  type RegistryRequest,
} from "./registry-exchange.js";

/** Decides how to handle a request. An exception fails the test run. */
export type Intercept = (
  request: RegistryRequest,
) => Reaction | Promise<Reaction>;

/**
 * An in-process registry for faults that a real one cannot produce. It serves manifests and blobs
 * for GET and HEAD. `npm run demo` uses it too, because it needs no installation.
 */
export interface ScriptedRegistry extends Pick<
  RegistryContent,
  "addBlob" | "addManifest" | "addModule"
> {
  /** `127.0.0.1:<port>`, or `localhost:<port>` with TLS, to match the certificate. */
  readonly authority: string;
  /** The origin, without a trailing slash. */
  readonly url: string;
  /** All requests in order, including dropped ones. */
  readonly requests: readonly RegistryRequest[];
  /** Adds a handler that runs before earlier handlers, authentication and content. */
  intercept(handler: Intercept): void;
  /** Accepts uploads of blobs and manifests, each in one request, and does not validate them. */
  allowPush(): void;
  requireBasic(login: Login): void;
  /**
   * Requires a token from the registry's own /token.
   * @param login null issues tokens anonymously
   */
  requireBearer(login: Login | null, options?: BearerOptions): Tokens;
  /** Stops listening and closes every connection. */
  stop(): Promise<void>;
  /** Listens on the same port again. */
  restart(): Promise<void>;
}

/**
 * Starts a registry on a free port.
 * @param options.host an address of this machine; default 127.0.0.1
 * @param options.tls PEM; default plain HTTP
 */
export async function startScriptedRegistry(
  options: {
    host?: string;
    tls?: { key: string | Buffer; cert: string | Buffer };
  } = {},
): Promise<ScriptedRegistry> {
  const { host = "127.0.0.1" } = options;
  const content = createRegistryContent();
  const requests: RegistryRequest[] = [];
  const intercepts: Intercept[] = [];
  const guards: Guard[] = [];

  async function react(request: RegistryRequest): Promise<Reaction> {
    for (const handler of [...intercepts, ...guards]) {
      const reaction = await handler(request);
      if (reaction !== "pass") return reaction;
    }
    return serve(content, request);
  }

  const server = await listenWith(host, options.tls, (message, response) => {
    void (async () => {
      const request = await readRequest(message).catch(() => null);
      if (request === null) return;
      requests.push(request);
      try {
        const reaction = await react(request);
        if (reaction === "drop") message.socket.destroy();
        else if (typeof reaction === "object") {
          await sendResponse(reaction, response);
        }
      } catch (error) {
        message.socket.destroy();
        throw error;
      }
    })();
  });
  const authority = `${options.tls === undefined ? host : "localhost"}:${server.port}`;
  const url = `${options.tls === undefined ? "http" : "https"}://${authority}`;

  return {
    addBlob: (bytes) => content.addBlob(bytes),
    addManifest: (...manifest) => content.addManifest(...manifest),
    addModule: (...module) => content.addModule(...module),
    authority,
    url,
    requests,
    intercept: (handler) => void intercepts.unshift(handler),
    allowPush: () => void intercepts.push((push) => store(content, push)),
    requireBasic: (login) => void guards.push(basicGuard(login)),
    requireBearer(login, bearer = {}) {
      const { guard, tokens } = bearerGuard(login, url, bearer);
      guards.push(guard);
      return tokens;
    },
    stop: () => server.stop(),
    restart: () => server.restart(),
  };
}

const CONTENT_PATH =
  /^\/v2\/(?<repository>.+)\/(?<kind>manifests|blobs)\/(?<reference>[^/]+)$/u;

function store(
  content: RegistryContent,
  { method, path, headers, body }: RegistryRequest,
): Reaction {
  if (path.endsWith("/blobs/uploads/")) {
    if (method === "POST") return { status: 202, headers: { location: path } };
    content.addBlob(body);
    return { status: 201 };
  }
  const { repository, reference } = CONTENT_PATH.exec(path)?.groups ?? {};
  if (method !== "PUT" || repository === undefined) return "pass";
  content.addManifest(repository, body, reference, headers["content-type"]);
  return { status: 201 };
}

function serve(
  content: RegistryContent,
  { method, path }: RegistryRequest,
): ScriptedResponse {
  if (method !== "GET" && method !== "HEAD") {
    return registryError(405, "UNSUPPORTED");
  }
  if (path === "/v2/") return { status: 200, body: "{}" };
  const { repository, kind, reference } = CONTENT_PATH.exec(path)?.groups ?? {};
  if (repository === undefined || reference === undefined) {
    return registryError(404, "NAME_UNKNOWN");
  }
  const isBlob = kind === "blobs";
  const found = isBlob
    ? content.blob(reference)
    : content.manifest(repository, reference);
  if (found === null) {
    return registryError(404, isBlob ? "BLOB_UNKNOWN" : "MANIFEST_UNKNOWN");
  }
  return {
    status: 200,
    headers: {
      "content-type": found.mediaType,
      "docker-content-digest": found.digest,
    },
    body: found.bytes,
  };
}

async function listenWith(
  host: string,
  tls: { key: string | Buffer; cert: string | Buffer } | undefined,
  listener: RequestListener,
) {
  const server =
    tls === undefined ? createServer(listener) : createTlsServer(tls, listener);
  // `closeAllConnections` misses sockets that are still in the TLS handshake.
  const sockets = new Set<Socket>();
  server.on("connection", (socket: Socket) => {
    sockets.add(socket);
    socket.once("close", () => sockets.delete(socket));
  });

  const port = await freePort();

  async function listen(): Promise<void> {
    server.listen(port, host);
    await once(server, "listening");
  }

  await listen();
  return {
    port,
    async stop() {
      if (!server.listening) return;
      const closed = once(server, "close");
      server.close();
      for (const socket of sockets) socket.destroy();
      await closed;
    },
    restart: listen,
  };
}
