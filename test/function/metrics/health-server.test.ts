import { once } from "node:events";
import { request, type IncomingMessage } from "node:http";
import { createServer } from "node:net";
import { text } from "node:stream/consumers";

import { afterEach, describe, expect, it, onTestFinished } from "vitest";

import { startHealthServer } from "../../../src/function/metrics/health-server.js";
import type { HttpListener } from "../../../src/function/server/bounded-http.js";
import { recordOutput } from "../../support/output/suite-output.js";
import { recordingLogger } from "../fixtures.js";

const servers: HttpListener[] = [];

afterEach(async () => {
  await Promise.all(servers.splice(0).map((server) => server.close()));
});

async function serve(isReady = () => true, port = 0): Promise<HttpListener> {
  const server = await startHealthServer(
    { host: "127.0.0.1", port },
    isReady,
    recordingLogger().logger,
  );
  servers.push(server);
  return server;
}

/** Sends a request, and returns the response's status, headers and body. */
async function send({ address }: HttpListener, path: string, method = "GET") {
  const sent = request(`http://${address}${path}`, { method }).end();
  const [response] = (await once(sent, "response")) as [IncomingMessage];
  const body = await text(response);
  recordOutput("page", body);
  return {
    status: response.statusCode,
    type: response.headers["content-type"],
    length: response.headers["content-length"],
    allow: response.headers.allow,
    body,
  };
}

describe("function/metrics/health-server", () => {
  it("returns 200 on /livez even when not ready", async () => {
    const server = await serve(() => false);

    expect(await send(server, "/livez")).toMatchObject({
      status: 200,
      type: "text/plain; charset=utf-8",
      body: "ok\n",
    });
  });

  it("returns 200 on /readyz only while ready", async () => {
    let isReady = false;
    const server = await serve(() => isReady);
    const readiness = async () => {
      const { status, body } = await send(server, "/readyz?verbose");
      return `${status} ${body}`;
    };

    expect(await readiness()).toBe("503 not ready\n");
    isReady = true;
    expect(await readiness()).toBe("200 ok\n");
    isReady = false;
    expect(await readiness()).toBe("503 not ready\n");
  });

  it.each(["/livez", "/readyz"])(
    "responds to HEAD %s with the headers of GET and no body",
    async (path) => {
      const server = await serve(() => false);

      const page = await send(server, path);
      const head = await send(server, path, "HEAD");

      expect(head).toEqual({ ...page, body: "" });
    },
  );

  it.each(["/", "/healthz", "/metrics", "/livez/", "/readyz/x", "/LIVEZ"])(
    "returns 404 for %s",
    async (path) => {
      expect(await send(await serve(), path)).toMatchObject({
        status: 404,
        body: "not found\n",
      });
    },
  );

  it.each(["POST", "PUT", "DELETE"])("returns 405 for %s", async (method) => {
    expect(await send(await serve(), "/readyz", method)).toMatchObject({
      status: 405,
      allow: "GET, HEAD",
      body: "method not allowed\n",
    });
  });

  it("names --health-address in the error when the port is in use", async () => {
    const occupant = createServer().listen(0, "127.0.0.1");
    onTestFinished(() => {
      occupant.close();
    });
    await once(occupant, "listening");
    const address = occupant.address();
    const port =
      address === null || typeof address === "string" ? 0 : address.port;

    await expect(serve(undefined, port)).rejects.toMatchObject({
      code: "start-refused",
      message: expect.stringContaining(
        `cannot listen on --health-address 127.0.0.1:${port}: listen EADDRINUSE`,
      ) as string,
    });
  });
});
