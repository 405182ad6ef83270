/** Reads a stream in pieces. Buffers only the requested bytes and the rest of their chunk. */
export interface ByteReader {
  /** Returns the next `count` bytes, or fewer at the end of the stream, without consuming them. */
  peek(count: number): Promise<Uint8Array>;
  /** Like `peek`, but consumes the bytes. */
  take(count: number): Promise<Uint8Array>;
  /**
   * Consumes up to `maxBytes` of the bytes that are available. Returns null at the end of the
   * stream.
   */
  takeSome(maxBytes: number): Promise<Uint8Array | null>;
  /** Closes the stream, even if it was not fully read. Never rejects. */
  close(): Promise<void>;
}

const NONE = new Uint8Array(0);

/** Not safe for concurrent calls. Propagates errors from `chunks`. */
export function byteReader(chunks: AsyncIterable<Uint8Array>): ByteReader {
  const iterator = chunks[Symbol.asyncIterator]();
  /** Bytes read from the stream but not yet consumed. */
  let pending: Uint8Array = NONE;

  async function fill(count: number): Promise<void> {
    const parts = [pending];
    let length = pending.length;
    while (length < count) {
      const next = await iterator.next();
      if (next.done === true) break;
      parts.push(next.value);
      length += next.value.length;
    }
    // Concatenate once, so that tiny chunks do not cause quadratic copying.
    if (parts.length > 1) pending = Buffer.concat(parts, length);
  }

  function takePending(count: number): Uint8Array {
    const taken = pending.subarray(0, count);
    pending = pending.subarray(count);
    return taken;
  }

  return {
    async peek(count) {
      if (pending.length < count) await fill(count);
      return pending.subarray(0, count);
    },
    async take(count) {
      if (pending.length < count) await fill(count);
      return takePending(count);
    },
    async takeSome(maxBytes) {
      if (pending.length === 0) await fill(1);
      return pending.length === 0 ? null : takePending(maxBytes);
    },
    async close() {
      pending = NONE;
      try {
        await iterator.return?.();
      } catch {
        // Ignore the error: the caller has either finished reading or already has a more specific
        // error.
      }
    },
  };
}

/** Yields the remaining chunks. */
export async function* rest(reader: ByteReader): AsyncGenerator<Uint8Array> {
  for (;;) {
    const chunk = await reader.takeSome(Infinity);
    if (chunk === null) return;
    yield chunk;
  }
}
