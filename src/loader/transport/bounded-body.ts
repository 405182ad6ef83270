import { refuse, withDetail } from "../error.js";
import type { HttpResponse } from "./transport.js";

const INITIAL_BUFFER_BYTES = 64 * 1024;
const MAX_SMALL_CHUNKS = 10_000;
const MIN_CHUNK_BYTES = 256;

/**
 * Reads the whole body. Closes the connection if the body exceeds `maxBytes`.
 * @param subject how error messages name the body, including the server: `ghcr.io: the manifest`
 * @throws LoaderError answer-too-large, and any error from reading the body
 */
export async function readBounded(
  response: HttpResponse,
  maxBytes: number,
  subject: string,
): Promise<Uint8Array> {
  // Copy each chunk: retaining a one-byte chunk would keep about 100 bytes and its backing buffer
  // alive.
  let bytes = new Uint8Array(Math.min(INITIAL_BUFFER_BYTES, maxBytes));
  let length = 0;
  for await (const chunk of streamBounded(response, maxBytes, subject)) {
    const end = length + chunk.length;
    if (end > bytes.length) {
      const grown = new Uint8Array(
        Math.min(maxBytes, Math.max(end, bytes.length * 2)),
      );
      grown.set(bytes.subarray(0, length));
      bytes = grown;
    }
    bytes.set(chunk, length);
    length = end;
  }
  return bytes.slice(0, length);
}

/**
 * Reads at most `maxBytes` from the start of the body. Closes the connection if more remain.
 * @throws any error from reading the body
 */
export async function readStart(
  response: HttpResponse,
  maxBytes: number,
): Promise<Uint8Array> {
  const bytes = new Uint8Array(maxBytes);
  let length = 0;
  for await (const chunk of response.body) {
    const wanted = chunk.subarray(0, maxBytes - length);
    bytes.set(wanted, length);
    length += wanted.length;
    if (wanted.length < chunk.length) break;
  }
  return bytes.subarray(0, length);
}

/**
 * Reads at most `maxBytes` from the start of the body, and returns a response that still has the
 * whole body.
 * @throws any error from reading the body
 */
export async function peek(
  response: HttpResponse,
  maxBytes: number,
): Promise<{ start: Buffer; response: HttpResponse }> {
  const rest = response.body[Symbol.asyncIterator]();
  let read = Buffer.alloc(0);
  while (read.length < maxBytes) {
    const next = await rest.next();
    if (next.done === true) break;
    read = Buffer.concat([read, next.value]);
  }
  async function discard(): Promise<void> {
    await rest.return?.();
    await response.discard();
  }
  async function* replay(): AsyncGenerator<Uint8Array, void, undefined> {
    try {
      yield read;
      yield* { [Symbol.asyncIterator]: () => rest };
    } finally {
      await discard();
    }
  }
  return {
    start: read.subarray(0, maxBytes),
    response: { ...response, body: replay(), discard },
  };
}

/**
 * Streams the body. Closes the connection if the body exceeds `maxBytes`. See {@link readBounded}
 * for `subject`.
 * @throws LoaderError answer-too-large, and any error from reading the body
 */
export async function* streamBounded(
  response: HttpResponse,
  maxBytes: number,
  subject: string,
): AsyncGenerator<Uint8Array, void, undefined> {
  const declaredBytes = contentLengthOf(response);
  if (declaredBytes > maxBytes) {
    await response.discard();
    throw tooLarge(subject, `${declaredBytes} bytes`, maxBytes);
  }
  let remainingBytes = maxBytes;
  let chunks = 0;
  for await (const chunk of response.body) {
    remainingBytes -= chunk.length;
    if (remainingBytes < 0) throw tooLarge(subject, "more", maxBytes);
    chunks += 1;
    // Every chunk, however small, costs one turn of the shared event loop.
    if (
      chunks >
      MAX_SMALL_CHUNKS + (maxBytes - remainingBytes) / MIN_CHUNK_BYTES
    )
      throw refuse(
        "answer-invalid",
        `${subject} arrives in chunks that are too small`,
      );
    yield chunk;
  }
}

/** Returns 0 if there is no Content-Length header. Callers count the received bytes in any case. */
export function contentLengthOf(
  response: Pick<HttpResponse, "headers">,
): number {
  const lengths = response.headers("content-length").map(Number);
  return Math.max(0, ...lengths.filter((length) => length >= 0));
}

function tooLarge(subject: string, got: string, maxBytes: number) {
  const reason = `${subject} is too large, expected at most ${maxBytes} bytes`;
  return withDetail(refuse("answer-too-large", reason), `got ${got}`);
}
