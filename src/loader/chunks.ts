import { createHash } from "node:crypto";
import type { Digest } from "../common/ports.js";

/** Wraps in-memory bytes as a single-chunk stream. */
// eslint-disable-next-line @typescript-eslint/require-await -- nothing to wait for
export async function* chunksOf(
  bytes: Uint8Array,
): AsyncGenerator<Uint8Array, void, undefined> {
  yield bytes;
}

/** Reads a whole stream into memory. The caller must limit the stream's size. */
export async function collect(
  chunks: AsyncIterable<Uint8Array>,
): Promise<Uint8Array> {
  const buffers: Uint8Array[] = [];
  for await (const chunk of chunks) buffers.push(Buffer.from(chunk));
  return Buffer.concat(buffers);
}

export function digestOf(bytes: Uint8Array): Digest {
  return `sha256:${createHash("sha256").update(bytes).digest("hex")}`;
}
