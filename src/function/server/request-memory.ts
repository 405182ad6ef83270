import type { Duplex } from "node:stream";

/** Limits the total size of requests in progress, by applying backpressure. */
export interface RequestMemory {
  /**
   * Reads a call's length prefix, then pauses the call until its request fits in the memory limit.
   * Calls resume in FIFO order, and release their memory when they close. Must be called before
   * anything else reads the stream.
   */
  admit(call: Duplex): void;
}

export interface RequestMemoryOptions {
  /**
   * Limit on the total size of requests that await a response. A request above this limit is
   * processed alone.
   */
  readonly maxBytes: number;
  /**
   * Requests above this size bypass the memory limit, because the server refuses them on reading
   * their length prefix.
   */
  readonly maxRequestBytes: number;
  /** Called when a request has to wait. */
  readonly onWait: () => void;
  /**
   * Called 1 s after a large amount of memory is released: no large request is left, or a burst has
   * subsided.
   */
  readonly onQuiet: () => void;
}

/**
 * Requests up to this size bypass the memory limit, because they arrive in a call's first frames
 * and are short-lived.
 */
export const SMALL_REQUEST_BYTES = 64 * 1024;
/** A gRPC message starts with a 1-byte compression flag and a 4-byte length. */
const prefixBytes = 5;
const minFreedBytes = 16 * 1024 * 1024;
const burstBytes = 64 * 1024 * 1024;
const quietMs = 1_000;

interface Waiting {
  readonly call: Duplex;
  readonly bytes: number;
}

export function createRequestMemory(
  options: RequestMemoryOptions,
): RequestMemory {
  const { maxBytes, maxRequestBytes, onWait, onQuiet } = options;
  const waiting = new Set<Waiting>();
  let usedBytes = 0;
  let freedBytes = 0;
  let peakBytes = 0;
  let timer: NodeJS.Timeout | undefined;

  function hasRoomFor(bytes: number): boolean {
    return usedBytes === 0 || usedBytes + bytes <= maxBytes;
  }

  function reserve({ call, bytes }: Waiting): void {
    usedBytes += bytes;
    peakBytes = Math.max(peakBytes, usedBytes);
    if (!isQuiet()) {
      clearTimeout(timer);
      timer = undefined;
    }
    call.once("close", () => {
      usedBytes -= bytes;
      freedBytes += bytes;
      for (const next of waiting) {
        if (!hasRoomFor(next.bytes)) break;
        waiting.delete(next);
        reserve(next);
        next.call.resume();
      }
      if (isQuiet()) timer ??= setTimeout(reportQuiet, quietMs).unref();
    });
  }

  /**
   * Whether enough memory was released to call `onQuiet`. The comparison with the peak covers
   * steady traffic, where some large request is always in progress.
   */
  function isQuiet(): boolean {
    if (usedBytes === 0) return freedBytes >= minFreedBytes;
    return peakBytes >= burstBytes && usedBytes <= peakBytes / 8;
  }

  function reportQuiet(): void {
    timer = undefined;
    peakBytes = usedBytes;
    freedBytes = 0;
    onQuiet();
  }

  function begin(call: Duplex, bytes: number): void {
    if (bytes <= SMALL_REQUEST_BYTES || bytes > maxRequestBytes) return;
    const request = { call, bytes };
    if (waiting.size === 0 && hasRoomFor(bytes)) {
      reserve(request);
      return;
    }
    call.pause();
    waiting.add(request);
    call.once("close", () => waiting.delete(request));
    onWait();
  }

  return {
    admit(call) {
      let prefix: Buffer | undefined;
      const read = (chunk: Buffer): void => {
        prefix = prefix === undefined ? chunk : Buffer.concat([prefix, chunk]);
        if (prefix.length < prefixBytes) return;
        call.off("data", read);
        begin(call, prefix.readUInt32BE(1));
      };
      call.on("data", read);
    },
  };
}
