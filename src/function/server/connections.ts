import type { Socket } from "node:net";
import { Duplex } from "node:stream";

/** The stream that the HTTP/2 server uses in place of a socket. */
export interface Connection extends Duplex {
  /** Calls in progress. */
  readonly calls: Set<Duplex>;
  /** True once the connection has carried a call. */
  isUsed: boolean;
  /** True while an idle connection has been sent GOAWAY and is about to be closed. */
  isClosing: boolean;
  /** True once either side has sent a GOAWAY. */
  hasGoaway: boolean;
}

export function trackCall(connection: Connection, call: Duplex): void {
  connection.isUsed = true;
  connection.calls.add(call);
  call.once("close", () => connection.calls.delete(call));
}

/**
 * Wraps a socket so that {@link sendGoaway} can write to the connection too. Given the socket
 * itself, Node's HTTP/2 bypasses the stream layer, and a concurrent write crashes the process.
 *
 * A socket error only closes the connection. It is not re-emitted, because the listeners may be
 * gone.
 *
 * `receive` handles incoming chunks, and returns false to pause the socket until the next read.
 */
export function wrapSocket(
  socket: Socket,
  receive?: (chunk: Buffer) => boolean,
): Connection {
  // Disable Nagle's algorithm, or a response waits for the ACK of its first segment.
  socket.setNoDelay(true);
  const stream = new Duplex({
    read() {
      socket.resume();
    },
    writev(writes: readonly { readonly chunk: Buffer }[], done) {
      socket.write(Buffer.concat(writes.map(({ chunk }) => chunk)), done);
    },
    final(done) {
      socket.end(done);
    },
    destroy(_error, done) {
      socket.destroy();
      done(null);
    },
  });
  const connection = Object.assign(stream, {
    calls: new Set<Duplex>(),
    isUsed: false,
    isClosing: false,
    hasGoaway: false,
  });
  socket.on("data", (chunk: Buffer) => {
    if (!(receive?.(chunk) ?? connection.push(chunk))) socket.pause();
  });
  socket.on("error", () => undefined);
  // Node ends our side when the client ends its side, so no further response can be sent.
  for (const event of ["end", "close"]) {
    socket.on(event, () => connection.destroy());
  }
  return connection;
}

/** A GOAWAY frame with the maximum last stream ID, so that in-flight calls are still accepted. */
const goawayFrame = Buffer.from("0000080700000000007fffffff00000000", "hex");

/**
 * Starts a graceful shutdown: the client finishes its calls on this connection and opens a new one.
 *
 * After sending a GOAWAY, nghttp2 refuses requests that are in transit, and Node cannot send
 * HTTP/2's graceful shutdown notice through it. grpc-go retries a refused call only if the request
 * is under 256 KB. So we write the frame ourselves; nghttp2 is unaware of it and keeps responding.
 */
export function sendGoaway(connection: Connection): void {
  // Node's HTTP/2 writes all pending frames synchronously, so the GOAWAY is written between frames
  // and after the connection preface.
  setImmediate(() => {
    // Node may have sent a GOAWAY with the real last stream ID, and HTTP/2 forbids raising that.
    if (connection.hasGoaway || !connection.writable) return;
    connection.hasGoaway = true;
    connection.write(goawayFrame);
  });
}

/** Time allowed for a GOAWAY to reach the client. */
const goawayGraceMs = 1_000;

/**
 * Maximum idle connections that are closing at one time. It frees enough file descriptors for
 * retries, without letting a flood of refused clients evict all other clients.
 */
const maxClosing = 8;

/**
 * Sends GOAWAY on one idle connection and then closes it. Picks the oldest connection that never
 * carried a call, or else the oldest idle connection.
 */
export function closeIdle(connections: Iterable<Connection>): void {
  const open = [...connections];
  if (open.filter(({ isClosing }) => isClosing).length >= maxClosing) return;
  const idle = open.filter(
    ({ calls, isClosing }) => calls.size === 0 && !isClosing,
  );
  const victim = idle.find(({ isUsed }) => !isUsed) ?? idle[0];
  if (victim === undefined) return;
  victim.isClosing = true;
  sendGoaway(victim);
  const timer = setTimeout(() => {
    if (victim.calls.size === 0) victim.destroy();
    else victim.isClosing = false;
  }, goawayGraceMs);
  victim.once("close", () => clearTimeout(timer));
}

/** Stays below the maximum delay of Node's timers (24.8 days). */
const maxTimerMs = 20 * 86_400_000;

/**
 * Sends GOAWAY after `maxAgeMs` with ±10% jitter, and closes the connection if it is still open
 * `graceMs` later. A `maxAgeMs` of 0 disables the limit.
 */
export function limitAge(
  connection: Connection,
  maxAgeMs: number,
  graceMs: number,
): void {
  if (maxAgeMs === 0) return;
  const ageMs = Math.min(maxAgeMs, maxTimerMs) * (0.9 + Math.random() / 5);
  let timer = setTimeout(() => {
    sendGoaway(connection);
    timer = setTimeout(
      () => connection.destroy(),
      Math.min(graceMs, maxTimerMs),
    );
  }, ageMs);
  connection.once("close", () => {
    clearTimeout(timer);
  });
}

/** The set of open connections or calls. */
export interface OpenStreams<T extends Duplex> {
  /** Tracks a stream until it closes. */
  add(stream: T): void;
  /** Oldest first. */
  all(): Iterable<T>;
  /** Resolves when no stream is open. */
  whenEmpty(): Promise<void>;
}

/**
 * Tracks open streams, because grpc-js reports shutdown too early: as soon as Node marks its
 * sessions closed, which Node 24 does while calls are still in progress. grpc-js also never closes
 * injected connections.
 */
export function createOpenStreams<T extends Duplex>(): OpenStreams<T> {
  const open = new Set<T>();
  let emptyWaiters: (() => void)[] = [];

  return {
    add(stream) {
      open.add(stream);
      stream.once("close", () => {
        open.delete(stream);
        if (open.size > 0) return;
        for (const resolve of emptyWaiters) resolve();
        emptyWaiters = [];
      });
    },
    all: () => open,
    whenEmpty: () =>
      open.size === 0
        ? Promise.resolve()
        : new Promise((resolve) => emptyWaiters.push(resolve)),
  };
}
