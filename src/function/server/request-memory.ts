import type { Duplex } from "node:stream";

/** What calls may hold of memory together before others have to wait. */
export interface RequestMemory {
  /**
   * Reads of a call's request no more than its beginning until it has room, in the order of arrival.
   * It is freed when the call has ended. To be called before anybody reads.
   */
  admit(call: Duplex): void;
}

/** How a server's requests share its memory. */
export interface RequestMemoryOptions {
  /** Of all requests whose responses are not sent yet; one that is larger has it for itself. */
  readonly maxBytes: number;
  /** What is larger is refused as soon as that is known, and takes no room. */
  readonly maxRequestBytes: number;
  /** Called when a request has to wait. */
  readonly onWait: () => void;
  /** Called a moment after many bytes have been freed, when none of that size are in use or a burst has subsided. */
  readonly onQuiet: () => void;
}

/** These come with their call's first frames, and go as quickly. */
const smallBytes = 64 * 1024;
/** gRPC's frame begins with a flag and the length. */
const prefixBytes = 5;
const manyBytes = 16 * 1024 * 1024;
const burstBytes = 64 * 1024 * 1024;
const quietMs = 1_000;

interface Waiting {
  readonly call: Duplex;
  readonly bytes: number;
}

/** Nothing is in use. */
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

  function use({ call, bytes }: Waiting): void {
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
        use(next);
        next.call.resume();
      }
      if (isQuiet()) timer ??= setTimeout(quiet, quietMs).unref();
    });
  }

  /** A server with steady traffic is never without a large request for a whole second. */
  function isQuiet(): boolean {
    if (usedBytes === 0) return freedBytes >= manyBytes;
    return peakBytes >= burstBytes && usedBytes <= peakBytes / 8;
  }

  function quiet(): void {
    timer = undefined;
    peakBytes = usedBytes;
    freedBytes = 0;
    onQuiet();
  }

  function begin(call: Duplex, bytes: number): void {
    if (bytes <= smallBytes || bytes > maxRequestBytes) return;
    const request = { call, bytes };
    if (waiting.size === 0 && hasRoomFor(bytes)) {
      use(request);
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
