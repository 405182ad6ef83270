import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import { createReadStream } from "node:fs";
import { PassThrough } from "node:stream";

import { describe, expect, it, onTestFinished } from "vitest";

import { download, downloadText } from "../../../src/function/peers/client.js";
import {
  CODE_PATH,
  RECORDS_PATH,
  SCAN_TIMEOUT_MS,
} from "../../../src/function/peers/protocol.js";
import { startPeerServer } from "../../../src/function/peers/server.js";
import { realClock, recordingLogger } from "../fixtures.js";

const HOST = "127.0.0.1";
const REQUEST_STARTED = "http.server.request.start";

describe("function/peers/server", () => {
  it("closes a file if the peer disconnects while it is being opened", async () => {
    const key = Buffer.alloc(32, 1);
    const client = new AbortController();
    const stream = createReadStream(import.meta.filename);
    let disconnected;
    const onRequest = ({ response }) =>
      (disconnected = once(response, "close"));
    subscribe(REQUEST_STARTED, onRequest);
    onTestFinished(() => void unsubscribe(REQUEST_STARTED, onRequest));
    const files = {
      async read() {
        client.abort();
        await disconnected;
        return { stream, sizeBytes: 1 };
      },
    };
    const { logger } = recordingLogger();
    const server = await startPeerServer(
      { host: HOST, port: 0 },
      { key, clock: realClock, files, downloads: { records: {} }, logger },
    );
    onTestFinished(() => server.close());
    const request = {
      peer: { host: HOST, port: Number(server.address.split(":")[1]) },
      key,
      path: `${CODE_PATH}module`,
      maxBytes: 1,
      signal: client.signal,
    };

    await expect(download(request, new PassThrough())).rejects.toThrow("abort");

    await expect.poll(() => stream.closed).toBe(true);
  });

  it("keeps the connection open for longer than it scans its records", async () => {
    const key = Buffer.alloc(32, 1);
    let socket, idleTimeoutMs;
    const onRequest = (message) => (socket = message.socket);
    subscribe(REQUEST_STARTED, onRequest);
    onTestFinished(() => void unsubscribe(REQUEST_STARTED, onRequest));
    async function list() {
      await Promise.resolve();
      idleTimeoutMs = socket.timeout;
      return [];
    }
    const { logger } = recordingLogger();
    const downloads = { records: { refs: { list } } };
    const server = await startPeerServer(
      { host: HOST, port: 0 },
      { key, clock: realClock, downloads, logger },
    );
    onTestFinished(() => server.close());

    await downloadText({
      peer: { host: HOST, port: Number(server.address.split(":")[1]) },
      key,
      path: RECORDS_PATH,
      selection: "all",
      maxBytes: 2,
      signal: new AbortController().signal,
    });

    expect(idleTimeoutMs).toBe(SCAN_TIMEOUT_MS);
  });
});
