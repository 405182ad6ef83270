import { open } from "node:fs/promises";
import { Readable } from "node:stream";
import { errnoOf } from "../../common/errors.js";
import { refuse } from "../error.js";
import type { HttpBody } from "./transport.js";

const CHUNK_BYTES = 256 * 1024;

type FileBody = Extract<HttpBody, { kind: "file" }>;

/**
 * Converts a request body for undici. A file is opened lazily and read up to its declared size. Its
 * stream fails with LoaderError module-unreadable or module-changed.
 */
export function bodyToSend(
  body: HttpBody | null,
): Readable | Uint8Array | null {
  if (body === null) return null;
  if (body.kind === "bytes") return body.bytes;
  return Readable.from(chunksOf(body), { objectMode: false });
}

async function* chunksOf({ filePath, sizeBytes }: FileBody) {
  const file = await mapReadError(open(filePath));
  try {
    for (let offset = 0; offset < sizeBytes;) {
      const buffer = Buffer.allocUnsafe(
        Math.min(CHUNK_BYTES, sizeBytes - offset),
      );
      const { bytesRead } = await mapReadError(
        file.read(buffer, 0, buffer.length, offset),
      );
      if (bytesRead === 0) {
        throw refuse(
          "module-changed",
          "the file became shorter while it was being sent",
        );
      }
      offset += bytesRead;
      yield buffer.subarray(0, bytesRead);
    }
  } finally {
    await file.close();
  }
}

async function mapReadError<T>(call: Promise<T>): Promise<T> {
  try {
    return await call;
  } catch (cause) {
    throw refuse(
      "module-unreadable",
      `the file cannot be read (${errnoOf(cause)})`,
      cause,
    );
  }
}
