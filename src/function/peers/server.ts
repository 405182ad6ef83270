import type { IncomingMessage, ServerResponse } from "node:http";
import { createServer } from "node:https";
import { pipeline } from "node:stream/promises";

import { errorText } from "../../common/errors.js";
import type { Clock, Logger } from "../../common/ports.js";
import type { ArtifactFiles } from "../../engine/index.js";
import type { DigestUse } from "../../loader/index.js";
import {
  HTTP_LIMITS,
  type HttpListener,
  listenBounded,
} from "../server/bounded-http.js";
import type { ListenAddress } from "../server/listen-address.js";
import { inCopyOrder } from "./copy-order.js";
import {
  CODE_PATH,
  MAX_INDEX_FILES,
  type PeerIndex,
  TLS_OPTIONS,
} from "./protocol.js";

export interface PeerServerParts {
  /** The TLS pre-shared key, derived by `peerKey`. */
  readonly key: Buffer;
  readonly files: ArtifactFiles;
  readonly usesSince: (atMs: number) => Iterable<DigestUse>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Serves compiled code to replicas, read-only. It has no certificate, so the handshake of a client without
 * the key fails.
 * @throws FunctionError start-refused
 */
export async function startPeerServer(
  address: ListenAddress,
  parts: PeerServerParts,
): Promise<HttpListener> {
  const { key, logger } = parts;
  const server = createServer(
    {
      ...HTTP_LIMITS,
      ...TLS_OPTIONS,
      handshakeTimeout: HTTP_LIMITS.headersTimeout,
      pskCallback: () => key,
    },
    (request, response) => {
      respond(request, response, parts).catch((thrown: unknown) => {
        logger.debug({ reason: errorText(thrown) }, "cannot respond to a peer");
        response.destroy();
      });
    },
  );
  return await listenBounded(server, address, "--peer-address", logger);
}

async function respond(
  { method, url = "" }: IncomingMessage,
  response: ServerResponse,
  { clock, files, usesSince }: PeerServerParts,
): Promise<void> {
  // Serve one request per connection, and never read the request body.
  response.setHeader("connection", "close");
  if (method !== "GET") {
    response.writeHead(405, { allow: "GET" }).end();
    return;
  }
  if (url === CODE_PATH) {
    const ordered = inCopyOrder(await files.list(), usesSince, clock);
    const index: PeerIndex = {
      compatibilityHash: files.compatibilityHash,
      files: ordered.slice(0, MAX_INDEX_FILES),
    };
    response.end(JSON.stringify(index));
    return;
  }
  const file = url.startsWith(CODE_PATH)
    ? await files.read(url.slice(CODE_PATH.length))
    : null;
  if (file === null) {
    response.writeHead(404).end();
    return;
  }
  response.setHeader("content-length", file.sizeBytes);
  await pipeline(file.stream, response);
}
