import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { createGunzip } from "node:zlib";
import { errorText, escaped } from "../../../common/errors.js";
import { refuse } from "../../error.js";

const CHUNK_BYTES = 64 * 1024;

/**
 * Decompresses single- or multi-member gzip, with backpressure.
 * @throws LoaderError artifact-invalid for invalid, truncated or trailing data, and any error from
 * `chunks`
 */
export async function* gunzip(
  chunks: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  let inputBytes = 0;
  const counted = async function* () {
    for await (const chunk of chunks) {
      inputBytes += chunk.length;
      yield chunk;
    }
  };
  const decompressor = createGunzip({ chunkSize: CHUNK_BYTES });
  const source = Readable.from(counted(), { objectMode: false });
  const piped = pipeline(source, decompressor);
  // The loop below reports the error, unless the reader has already stopped.
  piped.catch(() => undefined);
  try {
    for await (const chunk of decompressor) yield chunk as Buffer;
  } catch (error) {
    throw isZlibError(error)
      ? refuse(
          "artifact-invalid",
          `the layer's gzip data is invalid: ${escaped(errorText(error))}`,
          error,
        )
      : error;
  } finally {
    source.destroy();
    decompressor.destroy();
  }
  // Node silently ignores trailing data that starts with a zero byte.
  if (decompressor.bytesWritten !== inputBytes) {
    throw refuse(
      "artifact-invalid",
      "the layer has trailing bytes after its gzip data",
    );
  }
}

function isZlibError(error: unknown): boolean {
  return (
    error instanceof Error &&
    "code" in error &&
    typeof error.code === "string" &&
    error.code.startsWith("Z_")
  );
}
