import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import type { Server as TlsServer } from "node:tls";

import { wrapSocket } from "./connections.js";
import {
  descriptorShortage,
  clientDisconnected,
  handshakeTooLarge,
  tooManyHandshakes,
  handshakeTimedOut,
  type Refusal,
} from "../tls/index.js";

/**
 * Limits the resources that unauthenticated connections can use. TLS processes data from only one
 * of them per event-loop iteration, so calls from authenticated clients keep making progress.
 */
export interface Handshakes {
  /** Closes the oldest unauthenticated connection. Returns false if there is none. */
  dropOldest(): boolean;
  /** Starts a connection's TLS handshake with `server`. */
  begin(socket: Socket, server: TlsServer): void;
  /**
   * Marks the current connection as authenticated. The current connection is the one whose data TLS
   * processed last.
   */
  succeeded(): void;
  /** Closes the current connection, which is the one whose data TLS processed last. */
  failed(refusal: Refusal): void;
}

/** Twice the listen backlog, because the whole backlog can arrive in one burst. */
const maxPendingHandshakes = 1024;
const handshakeTimeoutMs = 10_000;
/**
 * OpenSSL verifies every signature in an unauthenticated client's chain on the main thread, and
 * cannot be interrupted. 97 certificates take 0.4 s; a chain within this limit takes 0.1 s.
 */
const maxHandshakeBytes = 16 * 1024;
/** Enough for a leaf certificate and one intermediate CA. */
const usualHandshakeBytes = 4 * 1024;

interface PendingHandshake {
  readonly socket: Socket;
  readonly server: TlsServer;
  /** The stream that TLS reads in place of the socket. */
  readonly stream: Duplex;
  receivedBytes: number;
  isAuthenticated: boolean;
  /** Why the connection is being closed. */
  refusal: Refusal | null;
}

export function createHandshakes(
  onRefused: (peer: string | undefined, refusal: Refusal) => void,
): Handshakes {
  /** Oldest first. */
  const pending = new Set<PendingHandshake>();
  /** Received chunks that TLS has not processed yet, in order of arrival. */
  const queuedChunks = new Map<PendingHandshake, Buffer>();
  let current: PendingHandshake | null = null;

  function dropOldest(refusal: Refusal): boolean {
    const [oldest] = pending;
    if (oldest === undefined) return false;
    pending.delete(oldest);
    refuse(oldest, refusal);
    return true;
  }

  function receive(handshake: PendingHandshake, chunk: Buffer): boolean {
    if (handshake.isAuthenticated) return handshake.stream.push(chunk);
    handshake.receivedBytes += chunk.length;
    if (queuedChunks.size === 0) setImmediate(processNext);
    queuedChunks.set(handshake, chunk);
    return false;
  }

  /**
   * Feeds one queued chunk to TLS. Clients that sent more than `usualHandshakeBytes` go last,
   * because they may present a long certificate chain.
   */
  function processNext(): void {
    const waiting = [...queuedChunks];
    const next =
      waiting.find(
        ([{ receivedBytes }]) => receivedBytes <= usualHandshakeBytes,
      ) ?? waiting[0];
    if (next === undefined) return;
    const [handshake, chunk] = next;
    queuedChunks.delete(handshake);
    current = handshake;
    feedTls(handshake, chunk);
    if (queuedChunks.size > 0) setImmediate(processNext);
  }

  return {
    dropOldest: () => dropOldest(descriptorShortage),
    begin(socket, server) {
      if (pending.size >= maxPendingHandshakes) dropOldest(tooManyHandshakes);
      const handshake: PendingHandshake = {
        socket,
        server,
        stream: wrapSocket(socket, (chunk) => receive(handshake, chunk)),
        receivedBytes: 0,
        isAuthenticated: false,
        refusal: null,
      };
      const peer = socket.remoteAddress;
      const timer = setTimeout(() => {
        if (!handshake.isAuthenticated) refuse(handshake, handshakeTimedOut);
      }, handshakeTimeoutMs);
      pending.add(handshake);
      socket.once("close", () => {
        clearTimeout(timer);
        pending.delete(handshake);
        queuedChunks.delete(handshake);
        if (!handshake.isAuthenticated)
          onRefused(peer, handshake.refusal ?? clientDisconnected);
      });
    },
    succeeded() {
      if (current === null) return;
      current.isAuthenticated = true;
      pending.delete(current);
    },
    failed(refusal) {
      if (current !== null) refuse(current, refusal);
    },
  };
}

function feedTls(handshake: PendingHandshake, chunk: Buffer): void {
  const { server, stream, receivedBytes } = handshake;
  // Create TLS state only on the first chunk, so that silent connections stay cheap.
  if (receivedBytes === chunk.length) server.emit("connection", stream);
  const excessBytes = Math.max(0, receivedBytes - maxHandshakeBytes);
  const end = chunk.length - excessBytes;
  stream.push(chunk.subarray(0, end));
  if (excessBytes === 0) return;
  // A client may send its first call together with the end of its handshake.
  if (handshake.isAuthenticated) stream.push(chunk.subarray(end));
  else refuse(handshake, handshakeTooLarge);
}

/** Closes the connection. The first refusal is the one reported. */
function refuse(handshake: PendingHandshake, refusal: Refusal): void {
  handshake.refusal ??= refusal;
  handshake.socket.destroy();
}
