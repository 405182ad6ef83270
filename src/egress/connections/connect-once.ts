import type { Socket } from "node:net";

import type { buildConnector } from "undici";

/**
 * Creates an undici connector that supplies one existing socket, once. Undici reconnects when a
 * connection ends early, which would bypass the address check. Undici also misses a response that
 * arrives before the connector returns.
 */
export function connectOnce(socket: Socket): buildConnector.connector {
  let isUsed = false;
  return (_, callback) => {
    const wasUsed = isUsed;
    isUsed = true;
    queueMicrotask(() => {
      if (wasUsed) callback(new Error("the connection was closed"), null);
      else callback(null, socket);
    });
  };
}
