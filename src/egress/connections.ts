import type { Socket } from "node:net";

import { Client } from "undici";

import type { Digest } from "../common/ports.js";
import type { AddressJudge } from "./addresses.js";
import { connectOnce } from "./connect-once.js";
import { createContinueFilter } from "./continue-filter.js";
import type { Dialled } from "./dial.js";
import { MAX_HEADER_BYTES } from "./headers.js";

/** Who may use a connection again: the same module, under the same rules for addresses. */
export interface Owner {
  readonly digest: Digest;
  readonly judge: AddressJudge;
  readonly origin: string;
}

/** One connection to one server. It never becomes another one. */
export interface Connection {
  readonly client: Client;
  readonly owner: Owner;
  readonly dialled: Dialled;
  /** Call before each request. */
  expectResponse(): void;
  /** Whether part of a request is still buffered, because the server responded without reading it. */
  isWriting(): boolean;
  close(): void;
}

/** Connections wait a moment for the next request. */
export interface Connections {
  add(socket: Socket, owner: Owner, dialled: Dialled): Connection;
  /** Whoever takes one has it alone. */
  take(owner: Owner): Connection | undefined;
  keep(connection: Connection): void;
  /** Closes those that nobody has. */
  close(): void;
}

/** Each costs memory and a handle, and a module may ask any number of servers. */
const MAX_UNUSED = 64;
/** Shorter than most servers wait, even when this one wants it longer. */
const MAX_UNUSED_MS = 4_000;

export function createConnections(): Connections {
  const unused = new Set<Connection>();
  let isClosed = false;
  return {
    add(socket, owner, dialled) {
      const client = new Client(owner.origin, {
        connect: connectOnce(socket),
        maxHeaderSize: MAX_HEADER_BYTES,
        // A request has a time budget as a whole.
        headersTimeout: 0,
        bodyTimeout: 0,
        keepAliveTimeout: MAX_UNUSED_MS,
        keepAliveMaxTimeout: MAX_UNUSED_MS,
      });
      let filter = createContinueFilter();
      // In paused mode, `read` emits each chunk before it returns the chunk to undici.
      socket.pause().on("data", (chunk: Buffer) => filter(chunk));
      const connection: Connection = {
        client,
        owner,
        dialled,
        expectResponse() {
          filter = createContinueFilter();
        },
        isWriting: () => socket.writableLength > 0,
        close() {
          unused.delete(connection);
          void client.destroy();
          // The client has it only once it has sent something.
          socket.destroy();
        },
      };
      client.once("disconnect", () => connection.close());
      return connection;
    },
    take(owner) {
      const found = [...unused].find((one) => isSame(one.owner, owner));
      if (found !== undefined) unused.delete(found);
      return found;
    },
    keep(connection) {
      if (connection.client.destroyed) return;
      // A buffered body would outlive its charge to the run.
      if (isClosed || unused.size >= MAX_UNUSED || connection.isWriting())
        connection.close();
      else unused.add(connection);
    },
    close() {
      isClosed = true;
      for (const connection of unused) connection.close();
    },
  };
}

function isSame(a: Owner, b: Owner): boolean {
  return a.digest === b.digest && a.judge === b.judge && a.origin === b.origin;
}
