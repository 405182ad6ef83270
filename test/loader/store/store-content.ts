import { sha256 } from "../../support/digest.js";

export function fileNameOf(content: string | Uint8Array): string {
  return sha256(content).replace(":", "-");
}

/** Yields `texts` as a stream of chunks. */
export async function* chunksOf(
  ...texts: readonly string[]
): AsyncGenerator<Uint8Array> {
  for (const text of texts) yield await Promise.resolve(Buffer.from(text));
}
