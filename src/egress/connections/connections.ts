import type { Socket } from "node:net";

import { Client } from "undici";

import type { Digest } from "../../common/ports.js";
import type { AddressFilter } from "./addresses.js";
import { connectOnce } from "./connect-once.js";
import { createContinueFilter } from "./continue-filter.js";
import type { Dialled } from "./dial.js";
import { MAX_HEADER_BYTES } from "../headers.js";

/**
 * The pool key. A connection is reused only by the same module, for the same origin and address
 * rules.
 */
export interface PoolKey {
  readonly digest: Digest;
  readonly addressFilter: AddressFilter;
  readonly origin: string;
}

/** A single connection to one server. It never reconnects. */
export interface Connection {
  readonly client: Client;
  readonly poolKey: PoolKey;
  readonly dialled: Dialled;
  /** Resets the `100 Continue` filter. Call before each request. */
  expectResponse(): void;
  /** Whether part of a request is still buffered, because the server responded without reading it. */
  isWriting(): boolean;
  close(): void;
}

/** The pool of idle keep-alive connections. */
export interface ConnectionPool {
  add(socket: Socket, poolKey: PoolKey, dialled: Dialled): Connection;
  /** Removes an idle connection from the pool, for the caller's exclusive use. */
  take(poolKey: PoolKey): Connection | undefined;
  keep(connection: Connection): void;
  /** Closes the idle connections. */
  close(): void;
}

/**
 * Each idle connection costs memory and a file descriptor, and a module may contact any number of
 * servers.
 */
const MAX_IDLE = 64;
/**
 * Shorter than most servers' keep-alive timeout. Applies even if a server advertises a longer one.
 */
const MAX_IDLE_MS = 4_000;

export function createConnectionPool(): ConnectionPool {
  const idle = new Set<Connection>();
  let isClosed = false;
  return {
    add(socket, poolKey, dialled) {
      const client = new Client(poolKey.origin, {
        connect: connectOnce(socket),
        maxHeaderSize: MAX_HEADER_BYTES,
        // The request's overall timeout applies instead.
        headersTimeout: 0,
        bodyTimeout: 0,
        keepAliveTimeout: MAX_IDLE_MS,
        keepAliveMaxTimeout: MAX_IDLE_MS,
      });
      let filter = createContinueFilter();
      // In paused mode, `read` emits each chunk before it returns the chunk to undici.
      socket.pause().on("data", (chunk: Buffer) => filter(chunk));
      const connection: Connection = {
        client,
        poolKey,
        dialled,
        expectResponse() {
          filter = createContinueFilter();
        },
        isWriting: () => socket.writableLength > 0,
        close() {
          idle.delete(connection);
          void client.destroy();
          // The client takes ownership of the socket only with its first request.
          socket.destroy();
        },
      };
      client.once("disconnect", () => connection.close());
      return connection;
    },
    take(poolKey) {
      const found = [...idle].find((one) => isSame(one.poolKey, poolKey));
      if (found !== undefined) idle.delete(found);
      return found;
    },
    keep(connection) {
      if (connection.client.destroyed) return;
      // A request body that is still buffered would stay in memory after it stops counting against
      // the run's memory limit.
      if (isClosed || connection.isWriting()) {
        connection.close();
        return;
      }
      // Evict the oldest, so that a module that contacts many servers cannot disable reuse for others.
      if (idle.size >= MAX_IDLE) idle.values().next().value?.close();
      idle.add(connection);
    },
    close() {
      isClosed = true;
      for (const connection of idle) connection.close();
    },
  };
}

function isSame(a: PoolKey, b: PoolKey): boolean {
  return (
    a.digest === b.digest &&
    a.addressFilter === b.addressFilter &&
    a.origin === b.origin
  );
}
