import { execFileSync } from "node:child_process";
import dns from "node:dns";
import {
  closeSync,
  open,
  openSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import type { IncomingMessage } from "node:http";
import net from "node:net";
import path from "node:path";
import { buffer } from "node:stream/consumers";
import { setTimeout as delay } from "node:timers/promises";
import { promisify } from "node:util";
import {
  afterEach,
  beforeEach,
  describe,
  expect,
  it,
  onTestFinished,
  vi,
} from "vitest";
import type {
  HttpBody,
  HttpResponse,
  Transport,
} from "../../../src/loader/transport/transport.js";
import {
  createTransport,
  type TransportOptions,
} from "../../../src/loader/transport/undici-transport.js";
import type { Clock, RequestScope } from "../../../src/common/ports.js";
import { createRequestScope } from "../../../src/common/request-scope.js";
import { scopeWithoutDeadline, get } from "./doubles.js";
import { createServers, type Servers } from "./servers.js";
import { tempDir } from "../../support/harness/workspace.js";

/**
 * Timers are real, but this clock is frozen so that each test controls the time left until the
 * deadline.
 */
const clock: Clock = { nowMs: () => 0, monotonicMs: () => 1_000 };

let servers: Servers;
let directory: string;
const transports: Transport[] = [];

describe("loader/transport/undici-transport", () => {
  beforeEach(() => {
    servers = createServers();
    directory = tempDir();
  });
  afterEach(async () => {
    await Promise.all(transports.splice(0).map((each) => each.close()));
    await servers.close();
  });

  describe("requests", () => {
    it("sends the caller's headers, but overrides Accept-Encoding and User-Agent", async () => {
      const { port, received } = await recorder();

      await sendTo(port, {
        headers: {
          accept: "a/b",
          "accept-encoding": "gzip",
          "user-agent": "else",
        },
        at: "/a%20b?x=%2F&y",
      });

      expect(await received).toMatchObject({
        method: "GET",
        url: "/a%20b?x=%2F&y",
        headers: {
          accept: "a/b",
          "accept-encoding": "identity",
          connection: "keep-alive",
          host: `127.0.0.1:${port}`,
          "user-agent": "function-wasm",
        },
      });
    });

    it("sends a byte body", async () => {
      const { port, received } = await recorder();

      await sendTo(port, { method: "PUT", body: bytesBody("hello") });

      expect(await received).toMatchObject({
        method: "PUT",
        headers: { "content-length": "5" },
        body: Buffer.from("hello"),
      });
    });

    it("sends an empty body", async () => {
      const { port, received } = await recorder();

      await sendTo(port, { method: "POST", body: bytesBody("") });

      expect(await received).toMatchObject({
        headers: { "content-length": "0" },
        body: Buffer.alloc(0),
      });
    });

    it("rereads a file body for each request, up to its declared size", async () => {
      const file = tempFile(Buffer.alloc(600_000, "a"));
      const body = {
        kind: "file",
        filePath: file,
        sizeBytes: 600_000,
      } as const;
      const first = await recorder();
      const second = await recorder();

      await sendTo(first.port, { method: "PATCH", body });
      writeFileSync(file, Buffer.alloc(700_000, "b"));
      await sendTo(second.port, { method: "PATCH", body });

      const received = await first.received;
      expect(received.headers).toMatchObject({ "content-length": "600000" });
      expect(received.body.equals(Buffer.alloc(600_000, "a"))).toBe(true);
      expect(
        (await second.received).body.equals(Buffer.alloc(600_000, "b")),
      ).toBe(true);
    });

    it("sends an empty file", async () => {
      const { port, received } = await recorder();
      const filePath = tempFile(Buffer.alloc(0));

      await sendTo(port, {
        method: "PUT",
        body: { kind: "file", filePath, sizeBytes: 0 },
      });

      expect((await received).body).toEqual(Buffer.alloc(0));
    });

    it.each([
      {
        name: "does not exist",
        damage: (file: string) => rmSync(file),
        code: "module-unreadable",
        want: "the file cannot be read (ENOENT)",
      },
      {
        name: "is shorter than declared",
        damage: (file: string) => truncateSync(file, 99_999),
        code: "module-changed",
        want: "the file became shorter while it was being sent",
      },
    ])("fails for a file body that $name", async ({ damage, code, want }) => {
      const port = await servers.http(() => undefined);
      const filePath = tempFile(Buffer.alloc(100_000));
      damage(filePath);

      await expect(
        sendTo(port, {
          method: "PUT",
          body: { kind: "file", filePath, sizeBytes: 100_000 },
        }),
      ).rejects.toMatchObject({ code, message: want });
    });

    it("rejects a header value with CRLF without revealing it", async () => {
      const { port } = await recorder();

      const failure: unknown = await sendTo(port, {
        headers: { authorization: "hunter2\r\nx: y" },
      }).catch((error: unknown) => error);

      expect(failure).toMatchObject({ code: "answer-invalid" });
      expect(String(failure)).not.toContain("hunter2");
      expect(servers.connections).toBe(0);
    });

    it("reuses one connection for sequential requests", async () => {
      const port = await servers.http((_, response) => response.end("hello"));
      const transport = create();

      for (let i = 0; i < 3; i++)
        await text(
          await transport.send(
            get(`http://127.0.0.1:${port}/`),
            scopeWithoutDeadline(),
          ),
        );

      expect(servers.connections).toBe(1);
    });

    it("closes an idle connection despite a long Keep-Alive timeout", async () => {
      const port = await servers.http((_, response) => {
        response.setHeader("keep-alive", "timeout=600");
        response.end("hello");
      });
      const transport = create({ maxUnusedConnectionMs: 1_000 });

      await text(
        await transport.send(
          get(`http://127.0.0.1:${port}/`),
          scopeWithoutDeadline(),
        ),
      );

      expect(servers.connections).toBe(1);
      await vi.waitFor(() => expect(servers.openConnections).toBe(0), 20_000);
    });

    it("tries each address of a host for 1 s, to reach distant servers", async () => {
      const connect = vi.spyOn(net, "connect");
      onTestFinished(() => connect.mockRestore());
      const port = await servers.http((_, response) => response.end("hello"));

      await text(await sendTo(port));

      expect(connect).toHaveBeenCalledExactlyOnceWith(
        expect.objectContaining({ autoSelectFamilyAttemptTimeout: 1_000 }),
      );
    });

    it("opens at most 16 connections per origin and queues other requests", async () => {
      const waiting: (() => void)[] = [];
      let isOpen = false;
      const port = await servers.http((_, response) => {
        if (isOpen) response.end("x");
        else waiting.push(() => response.end("x"));
      });
      const transport = create();

      const responses = Array.from({ length: 20 }, async () =>
        text(
          await transport.send(
            get(`http://127.0.0.1:${port}/`),
            scopeWithoutDeadline(),
          ),
        ),
      );
      await vi.waitFor(() => expect(waiting).toHaveLength(16), 5_000);
      isOpen = true;
      for (const respond of waiting) respond();

      expect(await Promise.all(responses)).toEqual(new Array(20).fill("x"));
      expect(servers.connections).toBe(16);
    });
  });

  it.each([
    {
      name: "hanging bulk requests do not block a regular request",
      hanging: true,
      next: false,
    },
    {
      name: "hanging regular requests do not block a bulk request",
      hanging: false,
      next: true,
    },
  ])("uses separate connection pools, so $name", async ({ hanging, next }) => {
    const port = await servers.http(({ url }, response) => {
      if (url === "/next") response.end("x");
      else response.write("partial body");
    });
    const transport = create();
    const sharedScope = createRequestScope({ deadlineAtMs: Infinity });
    const requests = Array.from({ length: 20 }, () =>
      transport.send(
        get(`http://127.0.0.1:${port}/`, { isBulk: hanging }),
        sharedScope,
      ),
    );
    const begun = Promise.all(requests.slice(0, 16));
    await begun;

    const response = await transport.send(
      get(`http://127.0.0.1:${port}/next`, { isBulk: next }),
      inMs(5_000),
    );

    expect(await text(response)).toBe("x");
    sharedScope.cancel();
    for (const each of (await Promise.allSettled(requests)).slice(16))
      expect(each).toMatchObject({ reason: { code: "resolve-cancelled" } });
  });

  describe("responses", () => {
    it("returns any status, with the headers as received", async () => {
      const port = await raw(
        "HTTP/1.1 418 I am hunter2\r\nX-A: 1\r\nx-a: 2\r\nx-b: 3\r\nconstructor: 4\r\n__proto__: 5\r\ncontent-length: 2\r\n\r\nhi",
      );

      const response = await sendTo(port);

      expect(response.status).toBe(418);
      expect(response.url.href).toBe(`http://127.0.0.1:${port}/`);
      const names = ["x-a", "x-b", "constructor", "__proto__", "toString"];
      expect(names.map((name) => response.headers(name))).toEqual([
        ["1", "2"],
        ["3"],
        ["4"],
        ["5"],
        [],
      ]);
      expect(await text(response)).toBe("hi");
    });

    it("does not follow redirects", async () => {
      const port = await servers.http((_, response) => {
        response.writeHead(302, { location: "/else" }).end();
      });

      const response = await sendTo(port);

      expect(response.status).toBe(302);
      expect(response.headers("location")).toEqual(["/else"]);
    });

    it("does not decompress the body", async () => {
      const port = await servers.http((_, response) => {
        response.writeHead(200, { "content-encoding": "gzip" }).end("no gzip");
      });

      expect(await text(await sendTo(port))).toBe("no gzip");
    });

    it("returns Content-Length and an empty body for HEAD", async () => {
      const port = await servers.http((_, response) => {
        response.writeHead(200, { "content-length": "1000" }).end();
      });

      const response = await sendTo(port, { method: "HEAD" });

      expect(response.headers("content-length")).toEqual(["1000"]);
      expect(await text(response)).toBe("");
    });

    it("reads a body that is delimited by the connection closing", async () => {
      const port = await raw("HTTP/1.1 200 OK\r\nconnection: close\r\n\r\nall");

      expect(await text(await sendTo(port))).toBe("all");
    });

    it("delivers a large body to a slow reader after the server closes the connection", async () => {
      const size = 4 << 20;
      const port = await servers.tcp((socket) => {
        socket.once("data", () => {
          const length = `Content-Length: ${size}`;
          socket.write(
            `HTTP/1.1 200 OK\r\nConnection: close\r\n${length}\r\n\r\n`,
          );
          socket.end(Buffer.alloc(size));
        });
      });

      for (let round = 0; round < 5; round++) {
        const { body } = await sendTo(port);
        let got = 0;
        for await (const chunk of body) {
          got += chunk.length;
          await delay(1);
        }
        expect(got).toBe(size);
      }
    });

    it("does not store cookies", async () => {
      const cookies: unknown[] = [];
      const port = await servers.http((request, response) => {
        cookies.push(request.headers.cookie);
        response.writeHead(200, { "set-cookie": "a=b" }).end();
      });
      const transport = create();

      for (let i = 0; i < 2; i++) {
        const response = await transport.send(
          get(`http://127.0.0.1:${port}/`),
          scopeWithoutDeadline(),
        );
        await response.discard();
      }

      expect(cookies).toEqual([undefined, undefined]);
    });

    it("ignores http_proxy in the process environment", async () => {
      const saved = process.env["http_proxy"];
      const proxy = await servers.http((_, response) => response.end("proxy"));
      process.env["http_proxy"] = `http://127.0.0.1:${proxy}`;
      const port = await servers.http((_, response) => response.end("server"));

      try {
        expect(await text(await sendTo(port))).toBe("server");
      } finally {
        if (saved === undefined) delete process.env["http_proxy"];
        else process.env["http_proxy"] = saved;
      }
    });
  });

  describe("plain HTTP", () => {
    const refusal = {
      code: "plain-http-refused",
      message: expect.stringMatching(
        /^h\.test(:81)?: http is for localhost, .* --insecure-registry only$/u,
      ) as string,
    };

    it.each([
      { url: "http://h.test/", insecureHosts: [] },
      { url: "http://h.test:81/", insecureHosts: ["h.test:80", "test"] },
    ])(
      "is refused for $url with insecure hosts $insecureHosts",
      async ({ url, insecureHosts }) => {
        const transport = create({ insecureHosts });

        await expect(
          transport.send(get(url), scopeWithoutDeadline()),
        ).rejects.toMatchObject(refusal);
      },
    );

    it("is allowed for a host in --insecure-registry", async () => {
      const lookup = vi.spyOn(dns, "lookup").mockImplementation((...args) => {
        args.at(-1)(Object.assign(new Error("x"), { code: "ENOTFOUND" }));
      });
      onTestFinished(() => lookup.mockRestore());
      const transport = create({ insecureHosts: ["h.invalid"] });

      await expect(
        transport.send(get("http://h.invalid/"), inMs(5_000)),
      ).rejects.toMatchObject({
        code: "registry-unreachable",
        message: expect.stringMatching(
          /^h\.invalid: .* \(E[A-Z_]+\)$/u,
        ) as string,
      });
    });
  });

  describe("fails when", () => {
    it("the port is closed", async () => {
      const port = await servers.tcp(() => undefined);
      await servers.close();

      await expect(sendTo(port)).rejects.toMatchObject({
        code: "registry-unreachable",
        message: `127.0.0.1:${port}: connection refused (ECONNREFUSED)`,
      });
      servers = createServers();
    });

    it.each([
      { name: "garbage", sent: "SSH-2.0-x\r\n\r\n" },
      {
        name: "two Content-Length headers",
        sent: "HTTP/1.1 200 OK\r\ncontent-length: 1\r\ncontent-length: 2\r\n\r\nab",
      },
      {
        name: "both Content-Length and chunked encoding",
        sent: "HTTP/1.1 200 OK\r\ncontent-length: 1\r\ntransfer-encoding: chunked\r\n\r\n0\r\n\r\n",
      },
      {
        name: "a protocol upgrade",
        sent: "HTTP/1.1 101 Switching\r\nconnection: upgrade\r\nupgrade: x\r\n\r\n",
      },
      {
        name: "an unrequested 100 Continue",
        sent: "HTTP/1.1 100 Continue\r\n\r\n",
      },
      {
        name: "too many headers",
        sent: `HTTP/1.1 200 OK\r\n${"x: 0123456789\r\n".repeat(7_000)}\r\n`,
      },
      {
        name: "an oversized header",
        sent: `HTTP/1.1 200 OK\r\nx: ${"a".repeat(70_000)}`,
      },
      {
        name: "too many 103 Early Hints",
        sent: "HTTP/1.1 103 Early\r\n\r\n".repeat(9),
      },
    ])("the response is invalid: $name", async ({ sent }) => {
      const port = await raw(sent, "keep-open");

      await expect(sendTo(port)).rejects.toMatchObject({
        code: "answer-invalid",
        message: expect.stringMatching(
          new RegExp(`^127.0.0.1:${port}: [^:]+$`, "u"),
        ) as string,
      });
    });

    it.each([
      { name: "before responding", sent: "" },
      { name: "within the headers", sent: "HTTP/1.1 200 OK\r\ncontent-" },
    ])("the server closes the connection $name", async ({ sent }) => {
      const port = await raw(sent);

      await expect(sendTo(port)).rejects.toMatchObject({
        code: "registry-unreachable",
        message: expect.stringMatching(
          `^127.0.0.1:${port}: .* closed before a response`,
        ) as string,
        detail: "UND_ERR_SOCKET",
      });
    });

    it("the server resets the connection", async () => {
      const port = await servers.tcp((socket) => {
        socket.once("data", () => socket.resetAndDestroy());
      });

      await expect(sendTo(port)).rejects.toMatchObject({
        code: "registry-unreachable",
        message: expect.stringMatching(
          `^127.0.0.1:${port}: .* closed before a response`,
        ) as string,
        detail: "ECONNRESET",
      });
    });

    it.each([
      { name: "before Content-Length is reached", head: "content-length: 9" },
      {
        name: "before Content-Length is reached, with Connection: close",
        head: "connection: close\r\ncontent-length: 9",
      },
      {
        name: "between chunks",
        head: "transfer-encoding: chunked",
        body: "2\r\nab\r\n",
      },
      {
        name: "between chunks, with Connection: close",
        head: "connection: close\r\ntransfer-encoding: chunked",
        body: "2\r\nab\r\n",
      },
    ])("the body ends $name", async ({ head, body = "ab" }) => {
      const port = await raw(`HTTP/1.1 200 OK\r\n${head}\r\n\r\n${body}`);
      const { got, failure } = await readAll(await sendTo(port));

      expect(got).toBe("ab");
      expect(failure).toMatchObject({
        code: "registry-unreachable",
        message: expect.stringContaining(
          `127.0.0.1:${port}: the response ended early`,
        ) as string,
      });
    });

    it("the connection is reset within the body", async () => {
      let reset = (): void => undefined;
      const port = await servers.tcp((socket) => {
        reset = () => socket.resetAndDestroy();
        socket.once("data", () => {
          socket.write("HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nab");
        });
      });
      const response = await sendTo(port);
      reset();
      // A reader that starts after the reset must also get the error.
      await untilClosed();

      expect((await readAll(response)).failure).toMatchObject({
        code: "registry-unreachable",
        message: `127.0.0.1:${port}: the response ended early`,
        detail: "ECONNRESET; received 2 of 9 bytes",
      });
    });

    it("the chunked encoding is malformed", async () => {
      const port = await raw(
        "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n2\r\nab\r\nZZ\r\n",
        "keep-open",
      );

      expect((await readAll(await sendTo(port))).failure).toMatchObject({
        code: "answer-invalid",
        message: expect.stringMatching(
          `^127.0.0.1:${port}: .* not valid HTTP \\(HTTPParserError\\)$`,
        ) as string,
      });
    });
  });

  describe("when a DNS lookup hangs", () => {
    async function failureFor(host: string): Promise<unknown> {
      // The lookup never calls back.
      const lookup = vi.spyOn(dns, "lookup").mockReturnValue(undefined);
      onTestFinished(() => {
        // Frees the slot in the process-wide DNS queue.
        for (const call of lookup.mock.calls) call.at(-1)(new Error("ended"));
        vi.restoreAllMocks();
      });
      const options = { connectTimeoutMs: 50 };
      return await create(options)
        .send(get(`https://${host}/`), scopeWithoutDeadline())
        .catch((thrown: unknown) => thrown);
    }

    it("reports a DNS timeout, not a connection timeout", async () => {
      expect(await failureFor("slow.test")).toMatchObject({
        code: "registry-unreachable",
        message: "slow.test: the DNS lookup timed out",
      });
    });

    it("reports blocked file I/O if that occupies the whole thread pool", async () => {
      const pipe = path.join(directory, "pipe");
      execFileSync("mkfifo", [pipe], { stdio: "pipe" });
      // Simulates a hung file system: opening a FIFO for reading blocks until it has a writer.
      const opened = Array.from({ length: 4 }, () =>
        promisify(open)(pipe, "r"),
      );

      const failed = await failureFor("free.test");

      const writer = openSync(pipe, "r+");
      for (const fd of [writer, ...(await Promise.all(opened))]) closeSync(fd);
      expect(failed).toMatchObject({
        code: "still-resolving",
        message:
          "free.test: the DNS lookup is blocked by pending file I/O: check that the --cache-dir volume is responding",
      });
    });
  });

  describe("timeouts", () => {
    // Run concurrently, because undici's timers have a resolution of 1 s.
    it("times out while connecting, waiting for headers and reading the body", async () => {
      const port = await raw("", "keep-open");
      const slow = await raw("HTTP/1.1 200 OK\r\n", "keep-open");
      const stalling = await raw(
        "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nab",
        "keep-open",
      );
      const fail = async (url: string, options: Partial<TransportOptions>) => {
        try {
          return await text(
            await create(options).send(get(url), scopeWithoutDeadline()),
          );
        } catch (error) {
          return error;
        }
      };

      const failures = await Promise.all([
        fail(`https://127.0.0.1:${port}/`, { connectTimeoutMs: 50 }),
        fail(`http://127.0.0.1:${slow}/`, { idleTimeoutMs: 50 }),
        fail(`http://127.0.0.1:${stalling}/`, { idleTimeoutMs: 50 }),
      ]);

      expect(failures).toMatchObject([
        {
          code: "registry-unreachable",
          message: `127.0.0.1:${port}: no connection in time (UND_ERR_CONNECT_TIMEOUT)`,
        },
        {
          code: "registry-unreachable",
          message: `127.0.0.1:${slow}: connected, but no response in time (UND_ERR_HEADERS_TIMEOUT)`,
        },
        {
          code: "registry-unreachable",
          message: `127.0.0.1:${stalling}: the response stalled (UND_ERR_BODY_TIMEOUT)`,
          detail: "received 2 of 9 bytes",
        },
      ]);
    });

    it.each([
      { name: "a connection", scheme: "https", sent: "" },
      { name: "a response", scheme: "http", sent: "" },
      {
        name: "the remaining headers",
        scheme: "http",
        sent: "HTTP/1.1 200 OK\r\nx: y\r\n",
      },
    ])(
      "stops waiting for $name at the request deadline",
      async ({ scheme, sent }) => {
        const port = await raw(sent, "keep-open");
        const send = create().send(
          get(`${scheme}://127.0.0.1:${port}/`),
          inMs(100),
        );

        await expect(send).rejects.toMatchObject({
          code: "registry-unreachable",
          message: `127.0.0.1:${port}: no response in time`,
          detail: "waited 0.1 s",
        });
      },
    );

    it("stops reading a slow body at the request deadline", async () => {
      const port = await servers.http((_, response) => {
        const dripping = setInterval(() => response.write("a"), 5);
        response.on("close", () => clearInterval(dripping));
      });

      const { got, failure } = await readAll(
        await sendTo(port, { scope: inMs(400) }),
      );

      expect(got).toMatch(/^a+$/u);
      expect(failure).toMatchObject({
        code: "registry-unreachable",
        message: `127.0.0.1:${port}: no response in time`,
        detail: "the response did not end within 0.4 s",
      });
      await untilClosed();
    });

    it("stops waiting for a free connection at the request deadline", async () => {
      const port = await servers.http(() => undefined);
      const transport = create();
      const send = (scope: RequestScope) =>
        transport.send(get(`http://127.0.0.1:${port}/`), scope);
      const sharedScope = createRequestScope({ deadlineAtMs: Infinity });
      const others = Array.from({ length: 16 }, () => send(sharedScope));

      await expect(send(inMs(50))).rejects.toMatchObject({
        code: "registry-unreachable",
      });
      sharedScope.cancel();
      for (const other of await Promise.allSettled(others))
        expect(other).toMatchObject({ reason: { code: "resolve-cancelled" } });
    });

    it.each([
      {
        name: "is past its deadline",
        scope: () => inMs(0),
        want: "registry-unreachable",
      },
      {
        name: "is cancelled",
        scope: () => cancelledScope(),
        want: "resolve-cancelled",
      },
    ])("sends nothing if the request $name", async ({ scope, want }) => {
      const port = await servers.http((_, response) => response.end());

      await expect(sendTo(port, { scope: scope() })).rejects.toMatchObject({
        code: want,
      });
      expect(servers.connections).toBe(0);
    });
  });

  describe("cancellation", () => {
    it.each([
      { name: "while connecting", scheme: "https" },
      { name: "while waiting for a response", scheme: "http" },
    ])("aborts $name", async ({ scheme }) => {
      const port = await raw("", "keep-open");
      const scope = createRequestScope({ deadlineAtMs: Infinity });
      const send = create().send(get(`${scheme}://127.0.0.1:${port}/`), scope);
      const refused = expect(send).rejects.toMatchObject({
        code: "resolve-cancelled",
        message: `127.0.0.1:${port}: the request was cancelled`,
      });
      await untilConnected();

      scope.cancel();

      await refused;
    });

    it("aborts while reading the body", async () => {
      const port = await raw(
        "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nab",
        "keep-open",
      );
      const scope = createRequestScope({ deadlineAtMs: Infinity });
      const response = await sendTo(port, { scope });
      const got: string[] = [];
      const read = async () => {
        for await (const chunk of response.body) {
          got.push(Buffer.from(chunk).toString());
          scope.cancel();
        }
      };

      await expect(read()).rejects.toMatchObject({ code: "resolve-cancelled" });
      expect(got).toEqual(["ab"]);
      await untilClosed();
    });

    it("removes its cancellation listener when the body ends", async () => {
      const port = await servers.http((_, response) => response.end("x"));
      let listeners = 0;
      const scope: RequestScope = {
        deadlineAtMs: Infinity,
        signal: new AbortController().signal,
        cancelled: false,
        onCancel() {
          listeners += 1;
          return () => void (listeners -= 1);
        },
      };

      const response = await sendTo(port, { scope });
      expect(listeners).toBe(1);
      await text(response);
      await new Promise((resolve) => setImmediate(resolve));

      expect(listeners).toBe(0);
    });
  });

  describe("unread bodies", () => {
    it("closes the connection when the reader stops early", async () => {
      const port = await servers.http((_, response) => {
        response.write("a".repeat(100));
      });
      const response = await sendTo(port);

      for await (const chunk of response.body) {
        expect(chunk.length).toBeGreaterThan(0);
        break;
      }

      await untilClosed();
    });

    it("drains a short discarded body and reuses the connection", async () => {
      const port = await servers.http((_, response) => response.end("short"));
      const transport = create();
      const send = () =>
        transport.send(
          get(`http://127.0.0.1:${port}/`),
          scopeWithoutDeadline(),
        );

      await (await send()).discard();
      await (await send()).discard();

      expect(servers.connections).toBe(1);
    });

    it.each([
      { name: "long", sent: "content-length: 1000000\r\n\r\nab" },
      {
        name: "endless",
        sent: "connection: close\r\n\r\n" + "a".repeat(200_000),
      },
      { name: "stalled", sent: "content-length: 9\r\n\r\nab" },
    ])(
      "closes the connection when a discarded body is $name",
      async ({ sent }) => {
        const port = await raw(`HTTP/1.1 200 OK\r\n${sent}`, "keep-open");

        await (await sendTo(port)).discard();

        await untilClosed();
      },
    );

    it("allows discarding a body that has failed, been read or been discarded", async () => {
      const short = await servers.http((_, response) => response.end("x"));
      const broken = await raw(
        "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nab",
      );
      const read = await sendTo(short);
      await text(read);
      const failed = await sendTo(broken);
      await readAll(failed);
      const discarded = await sendTo(short);
      await discarded.discard();

      await expect(
        Promise.all([read, failed, discarded].map((each) => each.discard())),
      ).resolves.toBeDefined();
    });
  });

  it("fails in-flight and later requests after close()", async () => {
    const port = await servers.http(() => undefined);
    const transport = create();
    const request = get(`http://127.0.0.1:${port}/`);
    const send = (isBulk = false) =>
      transport.send({ ...request, isBulk }, scopeWithoutDeadline());
    const early = send();
    const refused = expect(early).rejects.toMatchObject({
      code: "resolve-cancelled",
    });
    await untilConnected();

    await transport.close();

    await refused;
    // A bulk transfer would get a new connection pool.
    await expect(send(true)).rejects.toMatchObject({
      code: "resolve-cancelled",
    });
  });
});

function create(options: Partial<TransportOptions> = {}): Transport {
  const transport = createTransport(
    { insecureHosts: [], registryCas: new Map(), ...options },
    clock,
  );
  transports.push(transport);
  return transport;
}

async function sendTo(
  port: number,
  {
    at = "/",
    scope = scopeWithoutDeadline(),
    ...request
  }: Parameters<typeof get>[1] & { at?: string; scope?: RequestScope } = {},
): Promise<HttpResponse> {
  return await create().send(
    get(`http://127.0.0.1:${port}${at}`, request),
    scope,
  );
}

/** Starts a TCP server that responds to a request with the raw text `sent`. */
function raw(
  sent: string,
  then: "close" | "keep-open" = "close",
): Promise<number> {
  return servers.tcp((socket) => {
    socket.once("data", () => {
      socket.write(sent);
      if (then === "close") socket.end();
    });
  });
}

interface RecordedRequest extends Pick<
  IncomingMessage,
  "method" | "url" | "headers"
> {
  readonly body: Buffer;
}

async function recorder(): Promise<{
  port: number;
  received: Promise<RecordedRequest>;
}> {
  let record: (received: RecordedRequest) => void = () => undefined;
  const received = new Promise<RecordedRequest>((resolve) => {
    record = resolve;
  });
  const port = await servers.http((request, response) => {
    void buffer(request).then((body) => {
      const { method, url, headers } = request;
      record({ method, url, headers, body });
      response.end();
    });
  });
  return { port, received };
}

async function text(response: HttpResponse): Promise<string> {
  const { got, failure } = await readAll(response);
  if (failure !== undefined) throw failure as Error;
  return got;
}

async function readAll(
  response: HttpResponse,
): Promise<{ got: string; failure?: unknown }> {
  let got = "";
  try {
    for await (const chunk of response.body)
      got += Buffer.from(chunk).toString();
    return { got };
  } catch (failure) {
    return { got, failure };
  }
}

function bytesBody(content: string): HttpBody {
  return { kind: "bytes", bytes: Buffer.from(content) };
}

function tempFile(content: Buffer): string {
  const file = path.join(directory, "file");
  writeFileSync(file, content);
  return file;
}

function inMs(leftMs: number): RequestScope {
  return createRequestScope({ deadlineAtMs: clock.monotonicMs() + leftMs });
}

function cancelledScope(): RequestScope {
  const scope = createRequestScope({ deadlineAtMs: Infinity });
  scope.cancel();
  return scope;
}

async function untilConnected(): Promise<void> {
  await vi.waitFor(() => expect(servers.openConnections).toBe(1), 5_000);
}

async function untilClosed(): Promise<void> {
  await vi.waitFor(() => expect(servers.openConnections).toBe(0), 5_000);
}
