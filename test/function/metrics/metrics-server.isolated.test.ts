import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import { Agent, request, type IncomingMessage } from "node:http";
import {
  connect,
  createServer,
  Server as NetServer,
  type Socket,
} from "node:net";
import { text } from "node:stream/consumers";

import {
  afterEach,
  beforeEach,
  describe,
  expect,
  it,
  onTestFinished,
  vi,
} from "vitest";

import type { ListenAddress } from "../../../src/function/server/listen-address.js";
import { FunctionError } from "../../../src/function/error.js";
import { startMetricsServer } from "../../../src/function/metrics/metrics-server.js";
import type { HttpListener } from "../../../src/function/server/bounded-http.js";
import {
  createMetrics,
  type Exposition,
  type MetricsPage,
} from "../../../src/function/metrics/metrics.js";
import type { Logger } from "../../../src/common/ports.js";
import { recordOutput } from "../../support/output/suite-output.js";
import { recordingLogger } from "../fixtures.js";

const get = "GET /metrics HTTP/1.1\r\nHost: h\r\n\r\n";

const servers: HttpListener[] = [];
const sockets: Socket[] = [];

afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy();
  await Promise.all(servers.splice(0).map((server) => server.close()));
});

async function serve(
  options: {
    readonly address?: ListenAddress;
    readonly exposition?: Exposition;
    readonly logger?: Logger;
  } = {},
): Promise<HttpListener> {
  const server = await startMetricsServer(
    options.address ?? { host: "127.0.0.1", port: 0 },
    options.exposition ?? createMetrics().exposition,
    options.logger ?? recordingLogger().logger,
  );
  servers.push(server);
  return server;
}

interface Reply {
  readonly status: number | undefined;
  readonly headers: IncomingMessage["headers"];
  readonly body: string;
}

async function send(
  server: HttpListener,
  options: {
    readonly path?: string;
    readonly method?: string;
    readonly accept?: string | string[];
    readonly agent?: Agent;
  } = {},
): Promise<Reply> {
  const { accept, agent } = options;
  const sent = request(`http://${server.address}`, {
    path: options.path ?? "/metrics",
    method: options.method ?? "GET",
    headers: accept === undefined ? {} : { accept },
    ...(agent === undefined ? {} : { agent }),
  }).end();
  const [response] = (await once(sent, "response")) as [IncomingMessage];
  const body = await text(response);
  recordOutput("page", body);
  return {
    status: response.statusCode,
    headers: response.headers,
    body,
  };
}

async function connectTo(server: HttpListener): Promise<Socket> {
  const [host = "", port] = server.address.split(":");
  const socket = connect(Number(port), host);
  sockets.push(socket);
  await once(socket, "connect");
  return socket;
}

/** Sends raw bytes, and returns everything that the server sends until it closes. */
async function sendRaw(server: HttpListener, bytes: string): Promise<string> {
  const socket = await connectTo(server);
  socket.write(bytes);
  const reply = await text(socket);
  recordOutput("page", reply);
  return reply;
}

/** Reads from the socket until the data contains `end`. */
async function readUntil(socket: Socket, end: string): Promise<string> {
  let received = "";
  while (!received.includes(end)) {
    const [chunk] = (await once(socket, "data")) as [Buffer];
    received += chunk.toString();
  }
  return received;
}

describe("function/metrics/metrics-server", () => {
  const openMetrics = {
    contentType: "application/openmetrics-text; version=1.0.0; charset=utf-8",
    type: "# TYPE function_wasm_module_requests counter\n",
    endsWithEof: true,
  };
  const classic = {
    contentType: "text/plain; version=0.0.4; charset=utf-8",
    type: "# TYPE function_wasm_module_requests_total counter\n",
    endsWithEof: false,
  };

  it.each([
    { name: "no Accept header", accept: undefined, want: openMetrics },
    { name: "*/*", accept: "*/*", want: classic },
    { name: "text", accept: "text/plain", want: classic },
    {
      name: "an Accept header with text and OpenMetrics",
      accept: "text/plain,application/openmetrics-text",
      want: openMetrics,
    },
    {
      name: "an Accept header that excludes OpenMetrics",
      accept: "application/openmetrics-text;q=0,text/plain;q=0.1",
      want: classic,
    },
    {
      name: "two Accept headers",
      accept: ["*/*;q=0.1", "text/plain;q=0.5"],
      want: classic,
    },
  ])("negotiates the format for $name", async ({ accept, want }) => {
    const { metrics, exposition } = createMetrics();
    const server = await serve({ exposition });
    metrics.requestEnded("skipped", 0.5, null);

    const reply = await send(server, accept === undefined ? {} : { accept });

    expect(reply.status).toBe(200);
    expect(reply.headers["content-type"]).toBe(want.contentType);
    expect(reply.headers["content-length"]).toBe(`${reply.body.length}`);
    expect(reply.body).toContain(want.type);
    expect(reply.body).toContain(
      '\nfunction_wasm_module_requests_total{outcome="skipped"} 1\n',
    );
    expect(reply.body.endsWith("\n# EOF\n")).toBe(want.endsWithEof);
  });

  it("responds to HEAD with the headers of GET", async () => {
    // Use a fixed body, because the length of the process metrics varies.
    const written = { contentType: "text/plain", body: "a_metric 1\n" };
    const server = await serve({ exposition: () => Promise.resolve(written) });

    const page = await send(server);
    const head = await send(server, { method: "HEAD" });

    expect(head.status).toBe(200);
    expect(head.headers["content-type"]).toBe(page.headers["content-type"]);
    expect(head.headers["content-length"]).toBe(`${page.body.length}`);
    expect(head.body).toBe("");
  });

  it("ignores the query string", async () => {
    const server = await serve();

    const reply = await send(server, { path: "/metrics?name[]=x" });

    expect(reply.status).toBe(200);
  });

  it.each([
    { name: "the root", path: "/" },
    { name: "a trailing slash", path: "/metrics/" },
    { name: "a subpath", path: "/metrics/hunter2" },
    { name: "a path with the same prefix", path: "/metricsandmore" },
    { name: "an upper-case path", path: "/METRICS" },
    { name: "a percent-encoded path", path: "/%6detrics" },
    { name: "/metrics in the query string", path: "/?/metrics" },
    { name: "an absolute URL", path: "http://localhost/metrics" },
    { name: "a POST to the root", path: "/", method: "POST" },
  ])("returns 404 for $name", async ({ path, method = "GET" }) => {
    const server = await serve();

    const reply = await send(server, { path, method });

    expect(reply.status).toBe(404);
    expect(reply.headers["content-type"]).toBe("text/plain; charset=utf-8");
    expect(reply.body).toBe("not found\n");
  });

  it.each(["POST", "PUT", "DELETE", "PATCH", "OPTIONS", "TRACE"])(
    "returns 405 for %s without waiting for the body",
    async (method) => {
      const server = await serve();

      const reply = await sendRaw(
        server,
        `${method} /metrics HTTP/1.1\r\nHost: hunter2\r\nX-Secret: hunter2\r\nContent-Length: 1000000\r\n\r\n`,
      );

      expect(reply).toMatch(/^HTTP\/1\.1 405 Method Not Allowed\r\n/);
      expect(reply).toMatch(/\r\nallow: GET, HEAD\r\n/);
      expect(reply).toMatch(/\r\n\r\nmethod not allowed\n$/);
      expect(reply.toLowerCase()).not.toMatch(/secret|hunter2/);
    },
  );

  it.each([
    {
      name: "headers that are too large",
      sent: `GET /metrics HTTP/1.1\r\nHost: h\r\nX-Secret: ${"hunter2".repeat(1200)}\r\n\r\n`,
      status: 431,
    },
    {
      name: "a request target that is too long",
      sent: `GET /${"hunter2".repeat(2000)} HTTP/1.1\r\nHost: h\r\n\r\n`,
      status: 431,
    },
    { name: "data that is not HTTP", sent: "hunter2\r\n\r\n", status: 400 },
  ])("refuses $name", async ({ sent, status }) => {
    const { logger, lines } = recordingLogger();
    const server = await serve({ logger });

    const reply = await sendRaw(server, sent);

    expect(reply).toMatch(new RegExp(`^HTTP/1\\.1 ${status} `));
    expect(reply.toLowerCase()).not.toMatch(/secret|hunter2/);
    expect(lines).toEqual([]);
  });

  it("returns 500 and logs the reason when rendering fails", async () => {
    const { logger, lines } = recordingLogger();
    const server = await serve({
      exposition: () => Promise.reject(new Error("secret\nreason")),
      logger,
    });

    const reply = await send(server);

    expect(reply.status).toBe(500);
    expect(reply.body).toBe("internal error\n");
    expect(lines).toEqual([
      {
        level: "error",
        fields: { path: "/metrics", reason: "secret reason" },
        message: "HTTP endpoint failed",
      },
    ]);
  });

  describe("caching", () => {
    beforeEach(() => {
      vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
    });
    afterEach(() => vi.useRealTimers());

    /** A fake metrics renderer whose output is the number of times it has been called. */
    function numbered() {
      let count = 0;
      return vi.fn<Exposition>(() =>
        Promise.resolve({ contentType: "text/plain", body: `${++count}` }),
      );
    }

    it("renders each format at most once per second", async () => {
      const server = await serve({ exposition: numbered() });
      const read = async (accept: string) =>
        (await send(server, { accept })).body;

      expect(await read("application/*")).toBe("1");
      expect(await read("application/openmetrics-text")).toBe("1");
      expect(await read("text/plain")).toBe("2");
      vi.advanceTimersByTime(999);
      expect(await read("application/*")).toBe("1");
      expect(await read("text/plain;q=0.5")).toBe("2");
      vi.advanceTimersByTime(1);
      expect(await read("text/plain")).toBe("3");
      expect(await read("application/*")).toBe("4");
    });

    it("shares one rendering between concurrent requests", async () => {
      let respond: (page: MetricsPage) => void = () => undefined;
      const written = new Promise<MetricsPage>(
        (resolve) => (respond = resolve),
      );
      const exposition = vi.fn(() => written);
      const server = await serve({ exposition });
      const client = await connectTo(server);
      const received = vi.fn();
      subscribe("http.server.request.start", received);
      onTestFinished(
        () => void unsubscribe("http.server.request.start", received),
      );

      client.write(get.repeat(2));
      const other = send(server);
      await vi.waitUntil(() => exposition.mock.calls.length > 0);
      // Polling would advance the fake clock, and expire the cached response.
      vi.useRealTimers();
      await vi.waitUntil(() => received.mock.calls.length === 3);
      respond({ contentType: "text/plain", body: "page" });

      expect((await other).body).toBe("page");
      expect(await readUntil(client, "pageHTTP")).toMatch(/ 200 OK/);
      expect(exposition).toHaveBeenCalledOnce();
    });

    it("does not cache a failure", async () => {
      const exposition = numbered().mockRejectedValueOnce(new Error("once"));
      const server = await serve({ exposition });

      expect((await send(server)).status).toBe(500);
      vi.advanceTimersByTime(500);
      expect((await send(server)).body).toBe("1");
      // The failed attempt's timer fires now, and must not evict the new entry.
      vi.advanceTimersByTime(500);
      expect((await send(server)).body).toBe("1");
    });
  });

  describe("limits", () => {
    it("serves at most 16 requests per connection", async () => {
      const page = { contentType: "text/plain", body: "page" };
      const server = await serve({ exposition: () => Promise.resolve(page) });
      const client = await connectTo(server);

      client.write(get.repeat(17));
      const replies = await readUntil(client, " 503 Service Unavailable");

      expect(replies.match(/ 200 OK\r\n/g)).toHaveLength(16);
      expect(replies.match(/page/g)).toHaveLength(16);
      expect(replies).toMatch(/\r\nConnection: close\r\n\r\npageHTTP/);
    });

    it("does not keep the process alive", async () => {
      await vi.waitUntil(() => openTcp().length === 0);
      const server = await serve();
      const client = await connectTo(server);
      client.write(get);
      await readUntil(client, "# EOF");

      client.unref();

      expect(openTcp()).toEqual([]);
    });
  });

  describe("close", () => {
    it("closes idle, silent and active connections", async () => {
      const agent = new Agent({ keepAlive: true });
      onTestFinished(() => {
        agent.destroy();
      });
      const never = new Promise<never>(() => undefined);
      const { exposition } = createMetrics();
      let reads = 0;
      const server = await serve({
        exposition: (accept) => (reads++ === 0 ? exposition(accept) : never),
      });
      await send(server, { agent });
      const [kept] = Object.values(agent.freeSockets).flat();
      const silent = await connectTo(server);
      const halfway = await connectTo(server);
      halfway.write("GET /metrics HTTP/1.1\r\nHos");
      const waiting = await connectTo(server);
      // Request the other format, which is not cached yet.
      waiting.write(get.replace("Host: h", "Host: h\r\nAccept: text/plain"));
      await vi.waitUntil(() => reads === 2);

      const closings = [kept, silent, halfway, waiting].map((socket) =>
        once(socket?.resume() ?? agent, "close"),
      );
      await server.close();

      await Promise.all(closings);
      await expect(connectTo(server)).rejects.toThrow("ECONNREFUSED");
    });

    it("may be called twice", async () => {
      const server = await serve();

      await Promise.all([server.close(), server.close()]);
      await server.close();

      await expect(connectTo(server)).rejects.toThrow("ECONNREFUSED");
    });
  });

  describe("address", () => {
    const everywhere = { address: { host: null, port: 0 } };

    it("listens on all interfaces when no host is given", async () => {
      const server = await serve(everywhere);

      expect(server.address).toMatch(/^(\[::\]|0\.0\.0\.0):[1-9]\d*$/);
    });

    it.each(["EAFNOSUPPORT", "EADDRNOTAVAIL"])(
      "falls back to all IPv4 interfaces when IPv6 fails with %s",
      async (code) => {
        failNextListen(code);

        const server = await serve(everywhere);

        expect(server.address).toMatch(/^0\.0\.0\.0:[1-9]\d*$/);
        expect((await send(server)).status).toBe(200);
      },
    );

    it("refuses to start when IPv6 fails for another reason", async () => {
      failNextListen("EACCES");

      await expect(serve(everywhere)).rejects.toThrow(
        "cannot listen on --metrics-address :0: listen EACCES",
      );
    });

    it.each([
      { name: "one interface", host: "127.0.0.1", shown: "127.0.0.1" },
      { name: "all interfaces", host: null, shown: "" },
    ])(
      "refuses to start when the port is in use on $name",
      async ({ host, shown }) => {
        const occupant = createServer().listen(0, host ?? undefined);
        onTestFinished(() => {
          occupant.close();
        });
        await once(occupant, "listening");
        const address = occupant.address();
        const port =
          address === null || typeof address === "string" ? 0 : address.port;

        const started = serve({ address: { host, port } });

        await expect(started).rejects.toBeInstanceOf(FunctionError);
        await expect(started).rejects.toMatchObject({ code: "start-refused" });
        await expect(started).rejects.toThrow(
          `cannot listen on --metrics-address ${shown}:${port}: listen EADDRINUSE`,
        );
      },
    );
  });
});

/** Makes the next `listen` call fail with a system error code. */
function failNextListen(code: string): void {
  const error = Object.assign(new Error(`listen ${code}`), { code });
  vi.spyOn(NetServer.prototype, "listen").mockImplementationOnce(function (
    this: NetServer,
  ) {
    process.nextTick(() => this.emit("error", error));
    return this;
  });
  onTestFinished(() => {
    vi.restoreAllMocks();
  });
}

/** The sockets, listening or connected, that keep this process alive. */
function openTcp(): readonly string[] {
  return process.getActiveResourcesInfo().filter((type) => /^TCP/.test(type));
}
