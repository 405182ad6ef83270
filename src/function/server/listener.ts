import { createServer, type Socket } from "node:net";
import type { Server as TlsServer } from "node:tls";

import { errorText } from "../../common/errors.js";
import type { ClientRefusal, Clock, Logger } from "../../common/ports.js";
import { maxFileDescriptors } from "../../util/resource-limits.js";
import { bind, type ListenAddress } from "./listen-address.js";
import { usesReservedDescriptor } from "./file-descriptors.js";
import { createHandshakes, type Handshakes } from "./handshakes.js";
import {
  createTlsServer,
  verifyClient,
  type TlsIdentity,
  createRefusalLog,
  handshakeRefusal,
  noHttp2,
} from "../tls/index.js";

/** TLS settings of a listener. */
export interface ListenTls {
  /**
   * Returns the current certificates. Called once per connection, which uses them for its lifetime.
   */
  readonly identity: () => TlsIdentity;
  /** Called when a connection is closed before it is authenticated. */
  readonly onRefused: (refusal: ClientRefusal) => void;
}

export interface Listener {
  /** The bound address, with the actual port, such as `[::]:9443`. */
  readonly address: string;
  /** Stops accepting. Accepted connections stay open. */
  close(): void;
}

/** Receives a listener's connections. */
export interface Acceptor {
  /** Called for each connection that may make calls. */
  accept(socket: Socket): void;
  /** Called when a new connection is closed because file descriptors are running out. */
  onShortage(): void;
}

/**
 * Listens on `address` and passes connections to `acceptor`. With `tls`, it passes only
 * authenticated connections; without, it passes every connection in plaintext.
 * @throws FunctionError start-refused
 */
export async function listen(
  address: ListenAddress,
  tls: ListenTls | null,
  acceptor: Acceptor,
  clock: Clock,
  logger: Logger,
): Promise<Listener> {
  const max = maxFileDescriptors();
  const authenticator =
    tls === null
      ? plaintextAuthenticator(acceptor)
      : tlsAuthenticator(tls, acceptor, clock, logger);
  const server = createServer((socket) => {
    if (!usesReservedDescriptor(socket, max) || authenticator.dropOldest()) {
      authenticator.begin(socket);
      return;
    }
    socket.destroy();
    acceptor.onShortage();
  });
  const bound = await bind(server, address, "--address");
  server.on("error", (error) => {
    logger.error({ reason: errorText(error) }, "cannot accept connections");
  });
  return {
    address: bound,
    close() {
      server.close();
    },
  };
}

/** Authenticates new connections. */
interface Authenticator {
  begin(socket: Socket): void;
  /** Closes the oldest unauthenticated connection. Returns false if there is none. */
  dropOldest(): boolean;
}

/** Plaintext connections are accepted without authentication. */
function plaintextAuthenticator(acceptor: Acceptor): Authenticator {
  return {
    begin: (socket) => acceptor.accept(socket),
    dropOldest: () => false,
  };
}

/**
 * Each certificate set has its own TLS server, which does not listen but is handed its sockets. A
 * handshake in progress during a rotation therefore finishes with the certificate and CAs it began
 * with.
 */
function tlsAuthenticator(
  { identity, onRefused }: ListenTls,
  acceptor: Acceptor,
  clock: Clock,
  logger: Logger,
): Authenticator {
  const logRefusal = createRefusalLog(logger);
  const handshakes = createHandshakes((peer, { kind, reason }) => {
    onRefused(kind);
    logRefusal(peer, reason);
  });
  let current: { readonly of: TlsIdentity; readonly server: TlsServer } | null =
    null;
  return {
    begin(socket) {
      const of = identity();
      if (current?.of !== of)
        current = {
          of,
          server: createHandshakeServer(of, acceptor, clock, handshakes),
        };
      handshakes.begin(socket, current.server);
    },
    dropOldest: () => handshakes.dropOldest(),
  };
}

function createHandshakeServer(
  identity: TlsIdentity,
  acceptor: Acceptor,
  clock: Clock,
  handshakes: Handshakes,
): TlsServer {
  const server = createTlsServer(identity);
  server.on("secureConnection", (socket) => {
    const verdict = verifyClient(
      socket,
      identity.clientAuthorities,
      clock.nowMs(),
    );
    // A client that offers no ALPN protocol passes the handshake, so check here.
    const offersHttp2 = socket.alpnProtocol === "h2";
    if (verdict.kind === "refused") handshakes.failed(verdict.refusal);
    else if (!offersHttp2) handshakes.failed(noHttp2);
    else {
      handshakes.succeeded();
      acceptor.accept(socket);
    }
  });
  server.on("tlsClientError", (error: Error) => {
    const refusal = handshakeRefusal(error);
    // Ignore non-OpenSSL errors: they are disconnects, and may not belong to the handshake being
    // processed.
    if (refusal !== null) handshakes.failed(refusal);
  });
  return server;
}
