import { createServer } from "node:https";
import { PassThrough } from "node:stream";

import { afterEach, describe, expect, it, vi } from "vitest";

import { download } from "../../../src/function/peers/client.js";
import { TLS_OPTIONS } from "../../../src/function/peers/protocol.js";
import { createServers } from "../../loader/transport/servers.js";

const KEY = Buffer.alloc(32, 1);

describe("function/peers/client", () => {
  const servers = createServers();
  afterEach(async () => {
    vi.useRealTimers();
    await servers.close();
  });

  it.each([
    ["more than 4 bytes", (response) => response.end("12345"), KEY],
    ["status 500", (response) => response.writeHead(500).end(), KEY],
    ["less than 1 MiB per second", () => vi.advanceTimersByTime(5_000), KEY],
    ["the same artifact key", (response) => response.end(), Buffer.alloc(32)],
  ])("fails with an error about %s", async (want, respond, key) => {
    const options = { ...TLS_OPTIONS, pskCallback: () => KEY };
    const port = await servers.add(
      createServer(options, (_, response) => respond(response)),
    );
    const request = {
      peer: { host: "127.0.0.1", port },
      key,
      path: "/",
      maxBytes: 4,
    };
    vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });

    await expect(download(request, new PassThrough())).rejects.toThrow(want);
  });
});
