import type { IncomingMessage, ServerResponse } from "node:http";
import { createServer } from "node:https";
import { pipeline } from "node:stream/promises";

import { errorText } from "../../common/errors.js";
import type { Clock, Logger } from "../../common/ports.js";
import type { ArtifactFiles } from "../../engine/index.js";
import type { DigestUse, DownloadCache } from "../../loader/index.js";
import type { CacheFiles } from "../../util/cache-files.js";
import {
  HTTP_LIMITS,
  type HttpListener,
  listenBounded,
} from "../server/bounded-http.js";
import type { ListenAddress } from "../server/listen-address.js";
import { inCopyOrder } from "./copy-order.js";
import {
  BLOB_PATH,
  CODE_PATH,
  MAX_INDEX_FILES,
  MAX_RECORD_BYTES,
  type OfferedRecord,
  type PeerIndex,
  RECORDS_PATH,
  TLS_OPTIONS,
} from "./protocol.js";

export interface PeerServerParts {
  /** The TLS pre-shared key, derived by `peerKey`. */
  readonly key: Buffer;
  readonly files: ArtifactFiles;
  readonly downloads: DownloadCache;
  readonly usesSince: (atMs: number) => Iterable<DigestUse>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Serves compiled code and downloads to replicas, read-only. It has no certificate, so the handshake
 * of a client without the key fails.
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
  parts: PeerServerParts,
): Promise<void> {
  // Serve one request per connection, and never read the request body.
  response.setHeader("connection", "close");
  if (method !== "GET") {
    response.writeHead(405, { allow: "GET" }).end();
    return;
  }
  if (url === CODE_PATH) response.end(JSON.stringify(await indexOf(parts)));
  else if (url === RECORDS_PATH)
    response.end(JSON.stringify(await recordsOf(parts)));
  else if (url.startsWith(CODE_PATH))
    await sendFile(parts.files, url.slice(CODE_PATH.length), response);
  else if (url.startsWith(BLOB_PATH))
    await sendFile(
      parts.downloads.blobs,
      url.slice(BLOB_PATH.length),
      response,
    );
  else response.writeHead(404).end();
}

async function indexOf(parts: PeerServerParts): Promise<PeerIndex> {
  const { clock, downloads, files, usesSince } = parts;
  const entriesOf = async (cache: CacheFiles) =>
    inCopyOrder(await cache.list(), usesSince, clock).slice(0, MAX_INDEX_FILES);
  return {
    compatibilityHash: files.compatibilityHash,
    files: await entriesOf(files),
    blobs: await entriesOf(downloads.blobs),
  };
}

async function recordsOf(parts: PeerServerParts): Promise<OfferedRecord[]> {
  const records = await parts.downloads.readRecords(MAX_RECORD_BYTES);
  const nowMs = parts.clock.nowMs();
  return records.map(({ content, modifiedAtMs, name }) => ({
    name,
    ageMs: Math.max(0, Math.round(nowMs - modifiedAtMs)),
    content: content.toString("base64"),
  }));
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
  await pipeline(file.stream, response);
}
