import { once } from "node:events";
import { connect, type Socket } from "node:net";

import { afterEach, describe, expect, it, vi } from "vitest";

import {
  startHttpServer,
  type HttpResponse,
  type Route,
} from "../../../src/function/metrics/http-server.js";
import type { HttpListener } from "../../../src/function/server/bounded-http.js";
import { recordOutput } from "../../support/output/suite-output.js";
import { recordingLogger } from "../fixtures.js";

const servers: HttpListener[] = [];
const sockets: Socket[] = [];

afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy();
  await Promise.all(servers.splice(0).map((server) => server.close()));
});

const page: HttpResponse = {
  status: 200,
  contentType: "text/plain",
  body: "page",
};

/** `/page` responds immediately, and `/late` only after `respond` is called. */
async function serve() {
  let respond: () => void = () => undefined;
  const later = new Promise<HttpResponse>((resolve) => {
    respond = () => resolve(page);
  });
  const late = vi.fn(() => later);
  const server = await startHttpServer(
    { host: "127.0.0.1", port: 0 },
    "--health-address",
    new Map<string, Route>([
      ["/page", () => page],
      ["/late", late],
    ]),
    recordingLogger().logger,
  );
  servers.push(server);
  return { server, respond, lateRequests: () => late.mock.calls.length };
}

async function open(
  { address }: HttpListener,
  localAddress?: string,
): Promise<Socket> {
  const [host = "", port] = address.split(":");
  const socket = connect({
    host,
    port: Number(port),
    ...(localAddress === undefined ? {} : { localAddress }),
  });
  sockets.push(socket);
  socket.on("error", () => undefined);
  await once(socket, "connect");
  return socket;
}

/** Opens connections one at a time, so the first is the oldest. */
async function openMany(
  count: number,
  server: HttpListener,
): Promise<Socket[]> {
  const opened: Socket[] = [];
  while (opened.length < count) opened.push(await open(server));
  return opened;
}

function sendGet(socket: Socket | undefined, path: string): void {
  socket?.write(`GET ${path} HTTP/1.1\r\nHost: h\r\n\r\n`);
}

/** Reads until the response is complete or the connection closes. */
async function readResponse(socket: Socket | undefined): Promise<string> {
  let received = "";
  for await (const chunk of socket ?? []) {
    received += String(chunk);
    if (received.endsWith("page")) break;
  }
  recordOutput("page", received);
  return received;
}

async function isServed(socket: Socket | undefined): Promise<boolean> {
  sendGet(socket, "/page");
  return (await readResponse(socket)).startsWith("HTTP/1.1 200 OK\r\n");
}

const closed = (socket: Socket | undefined) =>
  socket === undefined || socket.closed
    ? Promise.resolve()
    : once(socket.resume(), "close");

describe("function/metrics/http-server", () => {
  describe("at the limit of 64 connections", () => {
    it("closes the oldest connection", async () => {
      const { server } = await serve();
      const [oldest, second, ...others] = await openMany(64, server);

      const next = await open(server);

      await closed(oldest);
      for (const socket of [next, second, others.at(-1)])
        expect(await isServed(socket)).toBe(true);
    });

    it("closes one connection for each new one", async () => {
      const { server } = await serve();
      const opened = await openMany(64, server);

      await Promise.all(Array.from({ length: 10 }, () => open(server)));

      await Promise.all(opened.slice(0, 10).map(closed));
      expect(await isServed(opened[10])).toBe(true);
    });

    it("does not count closed connections", async () => {
      const { server } = await serve();
      const kept = await open(server);

      for (let i = 0; i < 100; i++)
        expect(await isServed(await open(server))).toBe(true);

      expect(await isServed(kept)).toBe(true);
    });

    it("treats a connection as idle after its response", async () => {
      const { server } = await serve();
      const oldest = await open(server);
      sendGet(oldest, "/page");
      await vi.waitUntil(() => oldest.bytesRead > 0);
      const [second] = await openMany(63, server);

      await open(server);

      await closed(oldest);
      expect(await isServed(second)).toBe(true);
    });

    it("closes an idle connection before one with a pending request", async () => {
      const { server, respond, lateRequests } = await serve();
      const pending = await open(server);
      sendGet(pending, "/late");
      await vi.waitUntil(() => lateRequests() === 1);
      const [idle] = await openMany(63, server);

      await open(server);

      await closed(idle);
      respond();
      expect(await readResponse(pending)).toMatch(/ 200 OK\r\n/);
    });

    it("closes the oldest connection when all have pending requests", async () => {
      const { server, lateRequests } = await serve();
      const waiting = await openMany(64, server);
      for (const socket of waiting) sendGet(socket, "/late");
      await vi.waitUntil(() => lateRequests() === 64);

      const next = await open(server);

      await closed(waiting[0]);
      expect(await isServed(next)).toBe(true);
    });

    it.runIf(process.platform === "linux")(
      "closes only connections from the IP address with the most connections",
      async () => {
        const { server } = await serve();
        const alone = await open(server, "127.0.0.2");

        await openMany(200, server);

        expect(await isServed(alone)).toBe(true);
      },
    );
  });
});
