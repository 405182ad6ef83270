/**
 * The gRPC server: connections, calls, health checks and reflection.
 *
 * Owns: the listening port, the lifetime of connections and calls, and request memory.
 * Never: decodes a request; it passes bytes in both directions.
 * See also: run-function.ts handles requests, and src/function/tls authenticates clients.
 */
export type { ListenAddress } from "./listen-address.js";
export { createRequestMemory } from "./request-memory.js";
export {
  startServer,
  type FunctionServer,
  type ServerOptions,
} from "./server.js";
