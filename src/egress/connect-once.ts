import type { Socket } from "node:net";

import type { buildConnector } from "undici";

/**
 * Gives undici one existing socket. Undici reconnects when a connection ends early, which would
 * bypass the address check. It also misses a response that arrives before the connector returns.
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
