import type { Duplex } from "node:stream";
import { setTimeout as delay } from "node:timers/promises";

import {
  logVerbosity,
  Server,
  ServerCredentials,
  setLogVerbosity,
} from "@grpc/grpc-js";

import type { ClientRefusal, Clock, Logger } from "../../common/ports.js";
import { createLogReminder } from "../../util/log-once.js";
import {
  sendGoaway,
  closeIdle,
  type Connection,
  wrapSocket,
  trackCall,
  limitAge,
  createOpenStreams,
} from "./connections.js";
import { refuseCompression } from "./grpc-encoding.js";
import type { GrpcMetrics } from "../metrics/index.js";
import { recordDeadline } from "./grpc-timeout.js";
import {
  beforeEveryCall,
  onEverySession,
  widenWindows,
} from "./http2-calls.js";
import type { ListenAddress } from "./listen-address.js";
import { listen } from "./listener.js";
import type { RequestMemory } from "./request-memory.js";
import type { RunFunction } from "../run-function.js";
import {
  rewriteStatuses,
  createCallTracker,
  isRunFunction,
  rawServiceDefinition,
  serviceNames,
} from "./service.js";
import { watchTls } from "../tls/index.js";

export interface ServerOptions {
  readonly address: ListenAddress;
  /** Holds tls.crt, tls.key and ca.crt; `null` = plaintext. */
  readonly tlsCertsDir: string | null;
  readonly maxReceiveBytes: number;
  readonly requestMemory: Pick<RequestMemory, "admit">;
  /** Called when a call has closed, with the size of its request plus its response. */
  readonly onMemoryFreed: (bytes: number) => void;
  /**
   * Age at which a connection gets GOAWAY, with ±10% jitter, so that its client reconnects and
   * discovers new pods; 0 = never.
   */
  readonly maxConnectionAgeMs: number;
  /** How long calls may continue after a connection gets GOAWAY for reaching its maximum age. */
  readonly maxConnectionAgeGraceMs: number;
  /** Called with the result of each certificate reload. */
  readonly onTlsReload: (result: "error" | "ok") => void;
  /** Called when a client is refused before its first call. */
  readonly onClientRefused: (refusal: ClientRefusal) => void;
  /** Interval between keepalive pings; default 1 min. */
  readonly keepaliveTimeMs?: number;
  /** Time that a client has to acknowledge a keepalive ping; default 20 s. */
  readonly keepaliveTimeoutMs?: number;
}

/** A running gRPC server. */
export interface FunctionServer {
  /** The bound address, with the actual port, such as `[::]:9443`. */
  readonly address: string;
  /** Sets the health status to SERVING. It is NOT_SERVING before this call and while draining. */
  setServing(): void;
  /**
   * Reports NOT_SERVING, stops accepting, and waits up to `graceMs` for calls in progress. Then
   * cancels the remaining calls and closes every connection. Never rejects.
   */
  drain(graceMs: number): Promise<void>;
}

/**
 * Serves `runFunction` over gRPC, with health and reflection.
 * @throws FunctionError start-refused
 */
export async function startServer(
  options: ServerOptions,
  runFunction: RunFunction,
  clock: Clock,
  logger: Logger,
  metrics: GrpcMetrics,
): Promise<FunctionServer> {
  // The health library parses a .proto file when it loads, which commands without a server can skip.
  const { addHealth } = await import("./health.js");
  const { addReflection } = await import("./reflection.js");
  const calls = createCallTracker(runFunction, options.onMemoryFreed);
  const connections = createOpenStreams<Connection>();
  const openCalls = createOpenStreams<Duplex>();
  let draining = false;
  // Disable grpc-js's log: it prints header values, including credentials, and ignores our log
  // format.
  setLogVerbosity(logVerbosity.NONE);
  const server = new Server({
    "grpc.max_receive_message_length": options.maxReceiveBytes,
    // The request handler replaces a response that is too large for Crossplane with a fatal result.
    "grpc.max_send_message_length": -1,
    // Detects dead connections. Pings from clients are always acknowledged.
    "grpc.keepalive_time_ms": options.keepaliveTimeMs ?? 60_000,
    "grpc.keepalive_timeout_ms": options.keepaliveTimeoutMs ?? 20_000,
    // Each call holds a request in memory. gRPC clients queue calls above this limit.
    "grpc.max_concurrent_streams": maxConnectionCalls,
    "grpc.enable_channelz": 0,
    interceptors: [metrics.countCalls, rewriteStatuses],
  });
  const addService = server.addService.bind(server);
  // Wrap addService, so that the health and reflection services get metrics too.
  server.addService = (service, implementation) => {
    metrics.addService(service);
    addService(service, implementation);
  };
  for (const name of serviceNames) {
    server.addService(rawServiceDefinition(name), {
      RunFunction: calls.handle,
    });
  }
  const health = addHealth(server, serviceNames);
  addReflection(server);
  // The listener terminates TLS and checks client certificates, so injected sockets are already
  // decrypted.
  const injector = server.createConnectionInjector(
    ServerCredentials.createInsecure(),
  );
  const shortageWarning = createLogReminder(clock);
  beforeEveryCall(server, (stream, headers) => {
    recordDeadline(headers, clock.monotonicMs());
    refuseCompression(headers);
    if (!isRunFunction(headers[":path"])) return;
    openCalls.add(stream);
    const { session } = stream;
    const connection = session && connectionOf.get(session);
    if (connection !== undefined) trackCall(connection, stream);
    options.requestMemory.admit(stream);
  });
  const connectionOf = new WeakMap<object, Connection>();
  let injected: Connection | undefined;
  onEverySession(server, (session) => {
    widenWindows(session);
    const connection = injected;
    if (connection === undefined) return;
    connectionOf.set(session, connection);
    // Node responds to a client's GOAWAY with its own.
    session.once("goaway", () => (connection.hasGoaway = true));
  });
  const { tlsCertsDir, onTlsReload: onReload } = options;
  const tls =
    tlsCertsDir === null
      ? null
      : await watchTls({ directory: tlsCertsDir, onReload, clock, logger });
  const listener = await listen(
    options.address,
    tls === null
      ? null
      : { identity: () => tls.current(), onRefused: options.onClientRefused },
    {
      accept(socket) {
        // A TLS handshake that began before the drain can finish during it.
        if (draining) {
          socket.destroy();
          return;
        }
        const connection = wrapSocket(socket);
        connections.add(connection);
        limitAge(
          connection,
          options.maxConnectionAgeMs,
          options.maxConnectionAgeGraceMs,
        );
        injected = connection;
        injector.injectConnection(connection);
      },
      onShortage() {
        if (shortageWarning.shouldLog())
          logger.warn(
            {},
            "closing new connections to reserve file descriptors for probes, metrics and modules",
          );
        // Free a descriptor for the refused client's retry.
        closeIdle(connections.all());
      },
    },
    clock,
    logger,
  ).catch((error: unknown) => {
    tls?.close();
    throw error;
  });
  return {
    address: listener.address,
    setServing() {
      if (!draining) health.set("SERVING");
    },
    async drain(graceMs) {
      draining = true;
      health.set("NOT_SERVING");
      listener.close();
      tls?.close();
      for (const connection of connections.all()) sendGoaway(connection);
      const timers = new AbortController();
      await Promise.race([
        connections.whenEmpty(),
        // Connections can stay open without calls to RunFunction, for example for a health watch.
        pause(deliveryMs, timers.signal)
          .then(() => openCalls.whenEmpty())
          .then(() => pause(deliveryMs, timers.signal)),
        pause(graceMs, timers.signal),
      ]);
      timers.abort();
      calls.cancelAll();
      server.forceShutdown();
      for (const connection of connections.all()) connection.destroy();
    },
  };
}

/** Time allowed for a GOAWAY or a final response to reach all clients. */
const deliveryMs = 1_000;

/** Concurrent calls per connection; equals the default limit on concurrent runs. */
const maxConnectionCalls = 256;

function pause(ms: number, signal: AbortSignal): Promise<void> {
  return delay(ms, undefined, { signal }).catch(() => undefined);
}
