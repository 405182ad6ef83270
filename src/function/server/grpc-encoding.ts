import type { IncomingHttpHeaders } from "node:http2";

const header = "grpc-encoding";

/** An encoding name that grpc-js does not support. */
const unsupported = "unsupported";

/**
 * Makes grpc-js refuse compressed messages. It would create a zlib object per message, and 16 KB of
 * input can hold 3,000 messages. Crossplane never compresses.
 */
export function refuseCompression(headers: IncomingHttpHeaders): void {
  const encoding = headers[header];
  if (encoding !== undefined && encoding !== "identity") {
    headers[header] = unsupported;
  }
}

/** The status details that grpc-js returns for a compressed message. */
export const compressedDetails = `Received message compressed with unsupported encoding "${unsupported}"`;

/** The status details that replace {@link compressedDetails}. */
export const expectedEncoding =
  "grpc-encoding: expected messages that are not compressed";
