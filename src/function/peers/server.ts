import { once } from "node:events";
import type { IncomingMessage, ServerResponse } from "node:http";
import { createServer } from "node:https";
import { pipeline } from "node:stream/promises";

import { errorText } from "../../common/errors.js";
import type { Logger } from "../../common/ports.js";
import type { CacheFiles } from "../../util/cache-files.js";
import {
  HTTP_LIMITS,
  type HttpListener,
  listenBounded,
} from "../server/bounded-http.js";
import type { ListenAddress } from "../server/listen-address.js";
import { createOffer, type Offer, type OfferParts } from "./offer.js";
import {
  BLOB_PATH,
  CODE_PATH,
  LEASE_PATH,
  RECORDS_PATH,
  RESPONSE_TIMEOUT_MS,
  SCAN_TIMEOUT_MS,
  SELECTION_HEADER,
  TLS_OPTIONS,
} from "./protocol.js";

export interface PeerServerParts extends OfferParts {
  /** The TLS pre-shared key, derived by `peerKey`. */
  readonly key: Buffer;
  readonly logger: Logger;
}

export interface PeerServer extends HttpListener, Pick<Offer, "findInherited"> {
  /** Waits for the replicas that are copying from this one, for at most `timeoutMs`. */
  drain(timeoutMs: number): Promise<void>;
}

/** Ends the lease of a replica that has vanished without closing its connection. */
const MAX_LEASE_MS = 600_000;

/**
 * Serves compiled code and downloads to replicas, read-only. It has no certificate, so the handshake
 * of a client without the key fails.
 * @throws FunctionError start-refused
 */
export async function startPeerServer(
  address: ListenAddress,
  parts: PeerServerParts,
): Promise<PeerServer> {
  const { key, logger } = parts;
  const offer = createOffer(parts);
  const leases = new Set<ServerResponse>();
  const server = createServer(
    {
      ...HTTP_LIMITS,
      ...TLS_OPTIONS,
      handshakeTimeout: HTTP_LIMITS.headersTimeout,
      pskCallback: () => key,
    },
    (request, response) => {
      if (request.url === LEASE_PATH) {
        leases.add(response.setTimeout(MAX_LEASE_MS));
        response.once("close", () => leases.delete(response));
        return;
      }
      respond(request, response, offer, parts).catch((thrown: unknown) => {
        logger.debug({ reason: errorText(thrown) }, "cannot respond to a peer");
        response.destroy();
      });
    },
  );
  return {
    ...(await listenBounded(server, address, "--peer-address", logger)),
    findInherited: () => offer.findInherited(),
    async drain(timeoutMs) {
      const timer = setTimeout(() => {
        for (const lease of leases) lease.destroy();
      }, timeoutMs);
      await Promise.allSettled([...leases].map((one) => once(one, "close")));
      clearTimeout(timer);
    },
  };
}

async function respond(
  { headers, method, url = "" }: IncomingMessage,
  response: ServerResponse,
  offer: Offer,
  parts: PeerServerParts,
): Promise<void> {
  // Serve one request per connection, and never read the request body.
  response.setHeader("connection", "close");
  if (method !== "GET") {
    response.writeHead(405, { allow: "GET" }).end();
    return;
  }
  // A scan sends nothing for longer than the listener's idle timeout.
  response.setTimeout(SCAN_TIMEOUT_MS);
  const selection = headers[SELECTION_HEADER] === "in-use" ? "in-use" : "all";
  if (url === CODE_PATH)
    response.end(JSON.stringify(await offer.index(selection)));
  else if (url === RECORDS_PATH) {
    const timeoutMs =
      selection === "all" ? SCAN_TIMEOUT_MS : RESPONSE_TIMEOUT_MS;
    // Omit unused records rather than let the client time out.
    const signal = AbortSignal.timeout(timeoutMs / 2);
    response.end(JSON.stringify(await offer.records(selection, signal)));
  } else if (url.startsWith(CODE_PATH))
    await sendFile(parts.files, url.slice(CODE_PATH.length), response);
  else if (url.startsWith(BLOB_PATH))
    await sendFile(
      parts.downloads.blobs,
      url.slice(BLOB_PATH.length),
      response,
    );
  else response.writeHead(404).end();
}

async function sendFile(
  cache: CacheFiles,
  name: string,
  response: ServerResponse,
): Promise<void> {
  const file = await cache.read(name);
  if (file === null) {
    response.writeHead(404).end();
    return;
  }
  response.setHeader("content-length", file.sizeBytes);
  try {
    await pipeline(file.stream, response);
  } finally {
    // If the response is already closed, Node.js 24 leaves the source open.
    file.stream.destroy();
  }
}
