import { createServer, type Socket } from "node:net";
import type { Server as TlsServer } from "node:tls";

import { errorText } from "../../common/errors.js";
import type { ClientRefusal, Clock, Logger } from "../../common/ports.js";
import { bind, type ListenAddress } from "./listen-address.js";
import { maxFileDescriptors, takesReserved } from "./file-descriptors.js";
import { createHandshakes, type Handshakes } from "./handshakes.js";
import {
  createTlsServer,
  judgeClient,
  type TlsIdentity,
  createRefusalLog,
  handshakeRefusal,
  noHttp2,
} from "../tls/index.js";

/** How connections are encrypted. */
export interface ListenTls {
  /** Asked for every connection, which then keeps what it got. */
  readonly identity: () => TlsIdentity;
  /** A connection was closed before it was handed over. */
  readonly onRefused: (refusal: ClientRefusal) => void;
}

/** An open port. */
export interface Listener {
  /** Host and the port really chosen, such as `[::]:9443`. */
  readonly address: string;
  /** Stops accepting; connections already handed over stay open. */
  close(): void;
}

/** Who gets the connections. */
export interface Acceptor {
  /** Called for each whose client may call. */
  accept(socket: Socket): void;
  /** One was closed at once, since file descriptors run short. */
  onShortage(): void;
}

/**
 * Listens, and hands over every connection: with `tls` only those of clients that proved who they are,
 * without it all of them, unencrypted.
 * @throws FunctionError start-refused
 */
export async function listen(
  address: ListenAddress,
  tls: ListenTls | null,
  acceptor: Acceptor,
  clock: Clock,
  logger: Logger,
): Promise<Listener> {
  const max = maxDescriptors();
  const newcomers =
    tls === null ? plain(acceptor) : guarded(tls, acceptor, clock, logger);
  const server = createServer((socket) => {
    if (!takesReserved(socket, max) || newcomers.dropOldest()) {
      newcomers.begin(socket);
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

/** Connections whose clients have not proved who they are. */
interface Newcomers {
  begin(socket: Socket): void;
  /** Makes room for another; false when there is none. */
  dropOldest(): boolean;
}

/** Without encryption nobody has anything to prove. */
function plain(acceptor: Acceptor): Newcomers {
  return {
    begin: (socket) => acceptor.accept(socket),
    dropOldest: () => false,
  };
}

/**
 * Every identity has a TLS server of its own, which listens nowhere and is handed its connections:
 * a handshake under way while the files change ends with the set it began with, certificate and
 * authorities alike.
 */
function guarded(
  { identity, onRefused }: ListenTls,
  acceptor: Acceptor,
  clock: Clock,
  logger: Logger,
): Newcomers {
  const logRefusal = createRefusalLog(logger);
  const handshakes = createHandshakes((peer, { kind, reason }) => {
    onRefused(kind);
    logRefusal(peer, reason);
  });
  let guard: { readonly of: TlsIdentity; readonly server: TlsServer } | null =
    null;
  return {
    begin(socket) {
      const of = identity();
      if (guard?.of !== of)
        guard = { of, server: createGuard(of, acceptor, clock, handshakes) };
      handshakes.begin(socket, guard.server);
    },
    dropOldest: () => handshakes.dropOldest(),
  };
}

function createGuard(
  identity: TlsIdentity,
  acceptor: Acceptor,
  clock: Clock,
  handshakes: Handshakes,
): TlsServer {
  const server = createTlsServer(identity);
  server.on("secureConnection", (socket) => {
    const verdict = judgeClient(
      socket,
      identity.clientAuthorities,
      clock.nowMs(),
    );
    // One that offers no protocol at all passes the handshake.
    const speaksHttp2 = socket.alpnProtocol === "h2";
    if (verdict.kind === "refused") handshakes.failed(verdict.refusal);
    else if (!speaksHttp2) handshakes.failed(noHttp2);
    else {
      handshakes.succeeded();
      acceptor.accept(socket);
    }
  });
  server.on("tlsClientError", (error: Error) => {
    const refusal = handshakeRefusal(error);
    // Others have hung up, and need not be the one that was heard last.
    if (refusal !== null) handshakes.failed(refusal);
  });
  return server;
}

/** Where the system does not tell there is nothing to keep free. */
function maxDescriptors(): number {
  try {
    return maxFileDescriptors();
  } catch {
    return Infinity;
  }
}
