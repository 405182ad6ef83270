import type { Duplex } from "node:stream";
import { setTimeout as delay } from "node:timers/promises";

import {
  logVerbosity,
  Server,
  ServerCredentials,
  setLogVerbosity,
} from "@grpc/grpc-js";

import type { ClientRefusal, Clock, Logger } from "../../common/ports.js";
import {
  askToLeave,
  closeIdle,
  type Connection,
  connectionOver,
  countCall,
  limitAge,
  createOpenStreams,
} from "./connections.js";
import { refuseCompression } from "./grpc-encoding.js";
import type { GrpcMetrics } from "../metrics/index.js";
import { noteDeadline } from "./grpc-timeout.js";
import { addHealth } from "./health.js";
import {
  beforeEveryCall,
  onEverySession,
  widenWindows,
} from "./http2-calls.js";
import type { ListenAddress } from "./listen-address.js";
import { listen } from "./listener.js";
import { createRequestMemory } from "./request-memory.js";
import { addReflection } from "./reflection.js";
import type { RunFunction } from "../run-function.js";
import {
  clearStatuses,
  createCallTracker,
  isRunFunction,
  rawServiceDefinition,
  serviceNames,
} from "./service.js";
import { followTls } from "../tls/index.js";

/** What the operator set. */
export interface ServerOptions {
  readonly address: ListenAddress;
  /** Holds tls.crt, tls.key and ca.crt; `null` = serve without encryption. */
  readonly tlsCertsDir: string | null;
  readonly maxReceiveBytes: number;
  /** Of all requests together; more wait to be read. */
  readonly maxRequestMemoryBytes: number;
  /** Called when much memory is free that was in use. */
  readonly onMemoryFreed: () => void;
  /**
   * When a connection is asked to end, give or take a tenth, so that its client connects again and
   * finds newer pods; 0 = never.
   */
  readonly maxConnectionAgeMs: number;
  /** How long the calls on such a connection may still take. */
  readonly maxConnectionAgeGraceMs: number;
  /** The certificates changed, and could be used or not. */
  readonly onTlsReload: (result: "error" | "ok") => void;
  /** A client was turned away before it could call. */
  readonly onClientRefused: (refusal: ClientRefusal) => void;
  /** How long after one ping the next asks a client whether it is still there; default 1 min. */
  readonly keepaliveTimeMs?: number;
  /** How long it has to answer; default 20 s. */
  readonly keepaliveTimeoutMs?: number;
}

/** A server that listens. */
export interface FunctionServer {
  /** With the port really chosen, such as `[::]:9443`. */
  readonly address: string;
  /** Says SERVING to health checks; before, and once it drains, it is NOT_SERVING. */
  setServing(): void;
  /**
   * Says NOT_SERVING, accepts nothing more, waits up to `graceMs` for the calls being answered,
   * then cancels those left and closes every connection. Never rejects.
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
  const calls = createCallTracker(runFunction);
  const connections = createOpenStreams<Connection>();
  const openCalls = createOpenStreams<Duplex>();
  let draining = false;
  // It writes header values, credentials among them, and not as our log is.
  setLogVerbosity(logVerbosity.NONE);
  const server = new Server({
    "grpc.max_receive_message_length": options.maxReceiveBytes,
    // What is too large for Crossplane is answered with a result that says so.
    "grpc.max_send_message_length": -1,
    // Finds connections that died without a word; a client's own pings are always answered.
    "grpc.keepalive_time_ms": options.keepaliveTimeMs ?? 60_000,
    "grpc.keepalive_timeout_ms": options.keepaliveTimeoutMs ?? 20_000,
    // Each holds a request, and gRPC's clients wait for their turn.
    "grpc.max_concurrent_streams": maxConnectionCalls,
    "grpc.enable_channelz": 0,
    interceptors: [metrics.countCalls, clearStatuses],
  });
  const addService = server.addService.bind(server);
  // Health and reflection add services of their own.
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
  // Encryption and client certificates are ours: sockets arrive here already decrypted.
  const injector = server.createConnectionInjector(
    ServerCredentials.createInsecure(),
  );
  const isTimeToWarn = createRarely(clock);
  const memory = createRequestMemory({
    maxBytes: options.maxRequestMemoryBytes,
    maxRequestBytes: options.maxReceiveBytes,
    onWait() {
      if (!isTimeToWarn("memory")) return;
      logger.warn(
        { maxBytes: options.maxRequestMemoryBytes },
        "requests wait until others are answered, whose bytes take all of --max-request-memory",
      );
    },
    onQuiet: options.onMemoryFreed,
  });
  beforeEveryCall(server, (stream, headers) => {
    noteDeadline(headers, clock.monotonicMs());
    refuseCompression(headers);
    if (!isRunFunction(headers[":path"])) return;
    openCalls.add(stream);
    const { session } = stream;
    const connection = session && connectionOf.get(session);
    if (connection !== undefined) countCall(connection, stream);
    memory.admit(stream);
  });
  const connectionOf = new WeakMap<object, Connection>();
  let injected: Connection | undefined;
  onEverySession(server, (session) => {
    widenWindows(session);
    if (injected !== undefined) connectionOf.set(session, injected);
  });
  const { tlsCertsDir, onTlsReload: onReload } = options;
  const tls =
    tlsCertsDir === null
      ? null
      : await followTls({ directory: tlsCertsDir, onReload, clock, logger });
  const listener = await listen(
    options.address,
    tls === null
      ? null
      : { identity: () => tls.current(), onRefused: options.onClientRefused },
    {
      accept(socket) {
        // Its handshake began before.
        if (draining) {
          socket.destroy();
          return;
        }
        const connection = connectionOver(socket);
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
        if (isTimeToWarn("descriptors"))
          logger.warn(
            {},
            "new connections are closed, to keep file descriptors for probes, metrics and modules",
          );
        // Whoever was refused tries again, and finds its place.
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
      for (const connection of connections.all()) askToLeave(connection);
      const timers = new AbortController();
      await Promise.race([
        connections.none(),
        // They do not close by themselves while, say, somebody watches the health.
        pause(arrivalMs, timers.signal)
          .then(() => openCalls.none())
          .then(() => pause(arrivalMs, timers.signal)),
        pause(graceMs, timers.signal),
      ]);
      timers.abort();
      calls.cancelAll();
      server.forceShutdown();
      for (const connection of connections.all()) connection.destroy();
    },
  };
}

const warnEveryMs = 600_000;

/** Whether the last time was ten minutes ago, for each of several things. */
function createRarely(clock: Clock): (about: string) => boolean {
  const quietUntilMs = new Map<string, number>();
  return (about) => {
    const nowMs = clock.monotonicMs();
    if (nowMs < (quietUntilMs.get(about) ?? -Infinity)) return false;
    quietUntilMs.set(about, nowMs + warnEveryMs);
    return true;
  };
}

/** How long it takes at most until all clients know that they are to leave, or have their last responses. */
const arrivalMs = 1_000;

/** Calls at once on one connection; as many runs there are at once by default. */
const maxConnectionCalls = 256;

function pause(ms: number, signal: AbortSignal): Promise<void> {
  return delay(ms, undefined, { signal }).catch(() => undefined);
}
