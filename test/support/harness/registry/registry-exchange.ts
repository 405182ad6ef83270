import type {
  IncomingHttpHeaders,
  IncomingMessage,
  ServerResponse,
} from "node:http";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";

export interface RegistryRequest {
  readonly method: string;
  /** Not decoded, and without the query string. */
  readonly path: string;
  readonly query: URLSearchParams;
  readonly headers: IncomingHttpHeaders;
  readonly hasAuthorization: boolean;
  readonly body: Uint8Array;
}

export interface ScriptedResponse {
  readonly status: number;
  /**
   * A given Content-Length is sent even if it is wrong. Otherwise a complete byte body gets its
   * length, and any other body is chunked.
   */
  readonly headers?: Readonly<
    Record<string, number | string | readonly string[]>
  >;
  /** An iterable may be endless: chunks are written until the client stops reading. */
  readonly body?: string | Uint8Array | AsyncIterable<Uint8Array>;
  /** After the body: end the response (default), drop the connection, or hang. */
  readonly ending?: "end" | "drop" | "hang";
}

/** Respond, pass to the next handler, drop the connection, or hang. */
export type Reaction = ScriptedResponse | "pass" | "drop" | "hang";

/** @throws the stream's error if the client disconnects */
export async function readRequest(
  message: IncomingMessage,
): Promise<RegistryRequest> {
  const { method = "", url = "", headers } = message;
  const [path = "", ...query] = url.split("?");
  return {
    method,
    path,
    query: new URLSearchParams(query.join("?")),
    headers,
    hasAuthorization: headers.authorization !== undefined,
    body: await buffer(message),
  };
}

/** Sends a response. A client disconnect is not an error. */
export async function sendResponse(
  { status, headers = {}, body = "", ending = "end" }: ScriptedResponse,
  response: ServerResponse,
): Promise<void> {
  const bytes = typeof body === "string" ? Buffer.from(body) : body;
  for (const [name, value] of Object.entries(headers)) {
    response.setHeader(name, value);
  }
  if (
    bytes instanceof Uint8Array &&
    ending === "end" &&
    !response.hasHeader("content-length")
  ) {
    response.setHeader("content-length", bytes.length);
  }
  response.writeHead(status).flushHeaders();
  if (response.req.method !== "HEAD" && !(await written(bytes, response))) {
    return;
  }
  if (ending === "end") response.end();
  if (ending === "drop") response.socket?.destroySoon();
}

async function written(
  body: Uint8Array | AsyncIterable<Uint8Array>,
  response: ServerResponse,
): Promise<boolean> {
  const chunks = body instanceof Uint8Array ? [body] : body;
  try {
    await pipeline(Readable.from(chunks), response, { end: false });
    return true;
  } catch (error) {
    // An error from the body is a bug in the test, unless the client disconnected.
    if (response.destroyed) return false;
    throw error;
  }
}
