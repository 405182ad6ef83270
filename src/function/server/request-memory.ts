import type { Duplex } from "node:stream";

import type { Clock, Logger, Metrics } from "../../common/ports.js";
import { FairQueue } from "../../util/fair-queue.js";
import { createLogReminder } from "../../util/log-once.js";
import { requestWindowBytes } from "./http2-calls.js";

export interface RequestMemoryOptions {
  /** A request above this limit is processed alone. */
  readonly maxRequestMemoryBytes: number;
  /** Larger requests are not charged, because the server refuses them on reading their length. */
  readonly maxReceiveBytes: number;
}

/** Limits the total size of requests in progress and of unsent responses, by applying backpressure. */
export interface RequestMemory {
  readonly maxBytes: number;
  /**
   * Reads a call's length prefix, then pauses the call until its request fits. The call releases its
   * memory when it closes. Must be called before anything else reads the stream.
   */
  admit(call: Duplex): void;
  /** Charges a response, which cannot wait, even beyond the limit. Returns its release function. */
  charge(bytes: number): () => void;
  isExceeded(): boolean;
  hasUnreadRequests(): boolean;
}

/** Smaller messages are not charged, because a paused call buffers this much anyway. */
export const SMALL_MESSAGE_BYTES = requestWindowBytes;
/** A gRPC message starts with a 1-byte compression flag and a 4-byte length. */
const PREFIX_BYTES = 5;

interface UnreadRequest {
  readonly call: Duplex;
  readonly bytes: number;
  readonly endWait: () => void;
}

export function createRequestMemory(
  { maxRequestMemoryBytes: maxBytes, maxReceiveBytes }: RequestMemoryOptions,
  clock: Clock,
  logger: Logger,
  metrics: Pick<Metrics, "runQueued">,
): RequestMemory {
  // The step of an unread request is unknown, so size classes take turns instead.
  const unread = new FairQueue<number, UnreadRequest>();
  const warning = createLogReminder(clock);
  let usedBytes = 0;

  function hasRoomFor(bytes: number): boolean {
    return usedBytes === 0 || usedBytes + bytes <= maxBytes;
  }

  function charge(bytes: number): () => void {
    usedBytes += bytes;
    return () => {
      usedBytes -= bytes;
      advance();
    };
  }

  function advance(): void {
    for (;;) {
      const [next] =
        unread.take(({ bytes }) => (hasRoomFor(bytes) ? "start" : "block")) ??
        [];
      if (next === undefined) return;
      next.call.off("close", next.endWait);
      next.call.once("close", charge(next.bytes));
      next.call.resume();
      next.endWait();
    }
  }

  function begin(call: Duplex, bytes: number): void {
    if (bytes <= SMALL_MESSAGE_BYTES || bytes > maxReceiveBytes) return;
    if (unread.size === 0 && hasRoomFor(bytes))
      call.once("close", charge(bytes));
    else enqueue(call, bytes);
  }

  function enqueue(call: Duplex, bytes: number): void {
    const queuedAtMs = clock.monotonicMs();
    const endWait = (): void => {
      unread.delete(request);
      metrics.runQueued((clock.monotonicMs() - queuedAtMs) / 1000);
    };
    const request = { call, bytes, endWait };
    call.pause();
    call.once("close", endWait);
    unread.add(request, Math.round(Math.log2(bytes)));
    if (warning.shouldLog())
      logger.warn(
        { maxBytes },
        "requests are waiting because --max-request-memory is exhausted",
      );
  }

  return {
    maxBytes,
    admit(call) {
      let prefix: Buffer | undefined;
      const read = (chunk: Buffer): void => {
        prefix = prefix === undefined ? chunk : Buffer.concat([prefix, chunk]);
        if (prefix.length < PREFIX_BYTES) return;
        call.off("data", read);
        begin(call, prefix.readUInt32BE(1));
      };
      call.on("data", read);
    },
    charge,
    isExceeded: () => usedBytes > maxBytes,
    hasUnreadRequests: () => unread.size > 0,
  };
}
