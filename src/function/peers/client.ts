import { once } from "node:events";
import type { ClientRequest, IncomingMessage } from "node:http";
import { get, type RequestOptions } from "node:https";
import { Writable } from "node:stream";
import { pipeline } from "node:stream/promises";
import type { ConnectionOptions } from "node:tls";

import { errnoOf } from "../../common/errors.js";
import {
  LEASE_PATH,
  type PeerAddress,
  PSK_IDENTITY,
  RESPONSE_TIMEOUT_MS,
  SCAN_TIMEOUT_MS,
  type Selection,
  SELECTION_HEADER,
  TLS_OPTIONS,
} from "./protocol.js";

/** In each timeout interval, a response must finish or average at least 1 MiB per second. */
const MIN_BYTES_PER_SECOND = 1024 * 1024;

/** The peer did not respond, or sent too slowly. */
export class PeerTimeout extends Error {}

export interface PeerRequest {
  readonly peer: PeerAddress;
  readonly key: Buffer;
  readonly path: string;
  readonly selection?: Selection;
  readonly maxBytes: number;
  readonly signal: AbortSignal;
}

function send({
  key,
  path,
  peer,
  selection,
  signal,
}: Omit<PeerRequest, "maxBytes">): ClientRequest {
  const options: RequestOptions & ConnectionOptions = {
    ...peer,
    ...TLS_OPTIONS,
    path,
    headers: selection && { [SELECTION_HEADER]: selection },
    agent: false,
    signal,
    pskCallback: () => ({ psk: key, identity: PSK_IDENTITY }),
    // A server can ignore the PSK and present a certificate. No certificate is accepted.
    ca: [],
    rejectUnauthorized: true,
    checkServerIdentity: () => new Error("it presented a certificate"),
  };
  // Callers handle errors. This listener keeps a later error event from crashing the process.
  return get(options).on("error", () => undefined);
}

/** Delays a peer's shutdown until `signal` is aborted. A peer that exits earlier ends the lease. */
export function holdLease(
  target: Pick<PeerRequest, "key" | "peer" | "signal">,
  onEnd: () => void,
): void {
  send({ ...target, path: LEASE_PATH }).once("close", onEnd);
}

/**
 * Writes a peer's response to `destination`, and ends it.
 * @returns the number of bytes
 * @throws PeerTimeout; Error for every other failure
 */
export async function download(
  { maxBytes, ...target }: PeerRequest,
  destination: NodeJS.WritableStream,
): Promise<number> {
  const request = send(target);
  const windowMs =
    target.selection === "all" ? SCAN_TIMEOUT_MS : RESPONSE_TIMEOUT_MS;
  const minWindowBytes = (MIN_BYTES_PER_SECOND * windowMs) / 1000;
  let [bytes, windowStartBytes] = [0, 0];
  const tooSlow = new AbortController();
  const watchdog = setInterval(() => {
    if (bytes - windowStartBytes < minWindowBytes) tooSlow.abort();
    windowStartBytes = bytes;
  }, windowMs);

  async function* bounded(body: AsyncIterable<Buffer>): AsyncIterable<Buffer> {
    for await (const chunk of body) {
      bytes += chunk.length;
      if (bytes > maxBytes)
        throw new Error(`it sent more than ${maxBytes} bytes`);
      yield chunk;
    }
  }

  try {
    const until = { signal: tooSlow.signal };
    const [response] = (await once(request, "response", until)) as [
      IncomingMessage,
    ];
    if (response.statusCode !== 200)
      throw new Error(`it responded with status ${response.statusCode ?? 0}`);
    await pipeline(response, bounded, destination, until);
    return bytes;
  } catch (cause) {
    if (tooSlow.signal.aborted)
      throw new PeerTimeout(
        `it sent less than 1 MiB per second for ${windowMs / 1000} s`,
      );
    if (errnoOf(cause) === "EPROTO")
      throw new Error(
        "the TLS handshake failed: expected a replica with the same artifact key and package revision",
        { cause },
      );
    throw cause;
  } finally {
    clearInterval(watchdog);
    request.destroy();
  }
}

/** Like {@link download}, but returns the response as a string. */
export async function downloadText(request: PeerRequest): Promise<string> {
  const chunks: Buffer[] = [];
  const body = new Writable({
    write(chunk: Buffer, _encoding, done) {
      chunks.push(chunk);
      done();
    },
  });
  await download(request, body);
  return Buffer.concat(chunks).toString();
}
