import type { Socket } from "node:net";

import { describe, expect, it } from "vitest";

import type { Digest } from "../../src/common/ports.js";
import { buildRequest, textOf, useRigs } from "./rig.js";

const rigs = useRigs();
const URL_ = "http://api.example.com/";
const MB = 1024 * 1024;
const never = new AbortController().signal;

/** A server that responds with `text` and then repeats `more` for as long as the client reads. */
function responding(text: string, more = ""): (socket: Socket) => void {
  return (socket) => {
    const writeMore = (): void => {
      if (more === "") return;
      while (!socket.destroyed && socket.write(more));
      socket.once("drain", writeMore);
    };
    socket.once("data", () => socket.write(text, writeMore));
  };
}

const endless = [
  {
    name: "an endless body",
    text: "HTTP/1.1 200 OK\r\n\r\n",
    more: "x".repeat(64 * 1024),
    error: "the response is larger than 4194304 bytes",
  },
  {
    name: "an endless header value",
    text: "HTTP/1.1 200 OK\r\nx: ",
    more: "x".repeat(4096),
    error: "the response has more than 65536 header bytes",
  },
  {
    name: "endless headers",
    text: "HTTP/1.1 200 OK\r\n",
    more: "x: 1\r\n".repeat(100),
    error: "the response has more than 65536 header bytes",
  },
  {
    name: "100,000 headers without values",
    text: `HTTP/1.1 200 OK\r\n${"a:\r\n".repeat(100_000)}\r\n`,
    error: "the response has more than 65536 header bytes",
  },
  {
    name: "4,097 headers",
    text: `HTTP/1.1 200 OK\r\n${"a: 1\r\n".repeat(4_097)}\r\n`,
    error: "the response has more than 4096 headers",
  },
  {
    name: "endless trailers",
    text: "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n0\r\n",
    more: "x: 1\r\n".repeat(100),
    error: "the response has more than 65536 header bytes",
  },
  {
    name: "endless interim responses",
    text: "HTTP/1.1 103 Early Hints\r\n\r\n",
    more: "HTTP/1.1 103 Early Hints\r\n\r\n",
    error: "the server sent too many interim (1xx) responses",
  },
];

describe("egress/egress: budgets", () => {
  it.each(endless)(
    "aborts a response with $name",
    async ({ error, more, text }) => {
      const rig = await rigs.tcp(responding(text, more));

      const result = await rig.send({ url: URL_ });

      expect(textOf(result)).toBe(`sandbox.egress: ${error}`);
      expect(rig.outcomes).toEqual(["budget"]);
      await expect.poll(() => rigs.servers.openConnections).toBe(0);
    },
  );

  it("accepts a response with 4,096 headers and a 4 MiB body", async () => {
    const rig = await rigs.tcp(
      responding(
        `HTTP/1.1 200 OK\r\n${"a: 1\r\n".repeat(4_095)}content-length: ${4 * MB}\r\n\r\n${"x".repeat(4 * MB)}`,
      ),
    );

    const result = await rig.send({ url: URL_ });

    expect(result).toMatchObject({ kind: "response", status: 200 });
    expect(textOf(result)).toHaveLength(4 * MB);
  });

  it("does not decompress a gzip-encoded body", async () => {
    const rig = await rigs.http((_, response) => {
      response.writeHead(200, { "content-encoding": "gzip" });
      response.end("not unpacked");
    });

    expect(textOf(await rig.send({ url: URL_ }))).toBe("not unpacked");
  });

  it("refuses a request with too many or invalid headers, or an oversized body", async () => {
    const rig = await rigs.http((_, response) => response.end());
    const manyHeaders = Array.from(
      { length: 4_097 },
      () => ["a", "1"] as const,
    );

    const [names, bytes, body, wrong] = [
      await rig.send({ url: URL_, headers: manyHeaders }),
      await rig.send({ url: URL_, headers: [["a", "x".repeat(64 * 1024)]] }),
      await rig.send({ url: URL_, body: Buffer.alloc(4 * MB + 1) }),
      await rig.send({ url: URL_, headers: [["a", "hunter2\r\nb: 1"]] }),
    ].map(textOf);

    expect(names).toContain("the request has more than 4096 headers");
    expect(bytes).toContain("the request has more than 65536 header bytes");
    expect(body).toContain("the request is larger than 4194304 bytes");
    expect(wrong).toBe(
      "sandbox.egress: the request has a header that is not valid",
    );
    await expect.poll(() => rigs.servers.openConnections).toBe(0);
  });

  it("disconnects from a slow server when the run ends", async () => {
    const sockets: Socket[] = [];
    const rig = await rigs.tcp((socket) => {
      sockets.push(socket);
      socket.write("HTTP/1.1 200 OK\r\ncontent-length: 100\r\n\r\n");
      const timer = setInterval(() => socket.write("x"), 20);
      socket.on("close", () => clearInterval(timer));
    });
    const run = new AbortController();

    const result = rig.send({ url: URL_ }, run.signal);
    await expect.poll(() => sockets[0]?.bytesWritten).toBeGreaterThan(42);
    run.abort();

    expect(textOf(await result)).toBe("sandbox.egress: the run has ended");
    await expect.poll(() => rigs.servers.openConnections).toBe(0);
    expect(rig.outcomes).toEqual(["error"]);
  });

  it("disconnects from a slow server when the request times out", async () => {
    const rig = await rigs.tcp(
      (socket) => {
        const timer = setInterval(() => socket.write("H"), 20);
        socket.on("close", () => clearInterval(timer));
      },
      { maxCallMs: 100 },
    );

    const result = await rig.send({ url: URL_ });

    expect(result.kind).toBe("refused");
    await expect.poll(() => rigs.servers.openConnections).toBe(0);
  });

  it("reports a timeout when the server never responds", async () => {
    const rig = await rigs.tcp((socket) => socket.resume(), { maxCallMs: 100 });

    expect(textOf(await rig.send({ url: URL_ }))).toBe(
      "sandbox.egress: it took longer than 0.1 s",
    );
    expect(rig.outcomes).toEqual(["budget"]);
    await expect.poll(() => rigs.servers.openConnections).toBe(0);
  });

  it("sends no request after the run has ended or the client is closed", async () => {
    const rig = await rigs.http((_, response) => response.end());

    await rig.send({ url: URL_ }, AbortSignal.abort());
    await rig.close();
    const result = await rig.send({ url: URL_ });

    expect(textOf(result)).toBe("sandbox.egress: the run has ended");
    expect(rigs.servers.connections).toBe(0);
  });

  it("aborts in-flight requests on close", async () => {
    const rig = await rigs.tcp((socket) => socket.resume());
    const result = rig.send({ url: URL_ });
    await expect.poll(() => rigs.servers.openConnections).toBe(1);

    await rig.close();

    expect((await result).kind).toBe("refused");
    await expect.poll(() => rigs.servers.openConnections).toBe(0);
  });

  it("limits a tenant's run to 16 requests, including redirects and refused requests", async () => {
    let seen = 0;
    const rig = await rigs.http(({ url }, response) => {
      seen += 1;
      if (url === "/") response.writeHead(302, { location: "/next" });
      response.end("end");
    });
    const run = rig.open({ isTenant: true });
    await run.send(buildRequest({ url: "http://evil.test/" }), never);
    await run.send(buildRequest({ url: `${URL_}next` }), never);

    const results: string[] = [];
    for (let turn = 0; turn < 20; turn += 1)
      results.push(textOf(await run.send(buildRequest({ url: URL_ }), never)));

    expect(results.slice(0, 7)).toEqual(Array(7).fill("end"));
    expect(new Set(results.slice(7))).toEqual(
      new Set(["sandbox.egress: a run may make 16 requests"]),
    );
    expect(seen).toBe(15);
    expect(rig.outcomes).toHaveLength(22);
    // Only the first request over the budget is logged.
    expect(rig.lines).toHaveLength(10);
  });

  it("counts invalid URLs against the budget and stops logging them", async () => {
    const rig = await rigs.http((_, response) => response.end());
    const run = rig.open();

    for (let turn = 0; turn < 200; turn += 1)
      await run.send(buildRequest({ url: "hunter2" }), never);

    expect(rig.outcomes).toHaveLength(200);
    expect(rig.lines).toHaveLength(101);
  });

  it("sends 100 concurrent requests over 16 connections, and logs each of them", async () => {
    const rig = await rigs.http((_, response) => response.end("end"));
    const run = rig.open();

    const results = await Promise.all(
      Array.from({ length: 120 }, () =>
        run.send(buildRequest({ url: URL_ }), never),
      ),
    );

    expect(results.filter(({ kind }) => kind === "response")).toHaveLength(100);
    expect(rigs.servers.connections).toBe(16);
    expect(rig.lines.filter(({ fields }) => "status" in fields)).toHaveLength(
      100,
    );
    expect(rig.lines).toHaveLength(101);
  });

  it("starts the timeout of a queued request when it is sent", async () => {
    const rig = await rigs.http(
      ({ url }, response) => {
        if (url === "/queued") response.end("end");
      },
      { maxCallMs: 2_000 },
    );
    const run = rig.open();

    for (let turn = 0; turn < 16; turn += 1)
      void run.send(buildRequest({ url: URL_ }), never);
    const result = await run.send(
      buildRequest({ url: `${URL_}queued` }),
      never,
    );

    expect(textOf(result)).toBe("end");
  });

  it("does not queue a request behind those whose bodies are unfinished", async () => {
    const rig = await rigs.http((_, response) => response.end("end"));
    const run = rig.open();
    const body = () => new Promise<null>(() => undefined);

    for (let turn = 0; turn < 20; turn += 1)
      void run.send(buildRequest({ method: "POST", url: URL_, body }), never);

    expect(textOf(await run.send(buildRequest({ url: URL_ }), never))).toBe(
      "end",
    );
  });

  it("does not send queued requests after the run has ended", async () => {
    let seen = 0;
    const rig = await rigs.http(() => (seen += 1));
    const run = rig.open();
    const end = new AbortController();
    const results = Array.from({ length: 40 }, () =>
      run.send(buildRequest({ url: URL_ }), end.signal),
    );
    await expect.poll(() => seen).toBe(16);

    end.abort();

    expect(new Set((await Promise.all(results)).map(textOf))).toEqual(
      new Set(["sandbox.egress: the run has ended"]),
    );
    expect(rig.dialled).toHaveLength(16);
  });

  it("applies the rate limit per module, across runs", async () => {
    let nowMs = 0;
    const rig = await rigs.http((_, response) => response.end("end"), {
      ratePerMinute: 60,
      rateBurst: 2,
      clock: { nowMs: () => 0, monotonicMs: () => nowMs },
    });
    const other: Digest = `sha256:${"1".repeat(64)}`;
    const send = async (digest?: Digest) =>
      textOf(
        await rig
          .open(digest && { digest })
          .send(buildRequest({ url: URL_ }), never),
      );
    const limited =
      "sandbox.egress: this module exceeded its limit of requests per minute (--egress-rate-limit-per-minute)";

    expect([await send(), await send(), await send()]).toEqual([
      "end",
      "end",
      limited,
    ]);
    expect(await send(other)).toBe("end");
    nowMs = 999;
    expect(await send()).toBe(limited);
    nowMs = 1_000;
    expect(await send()).toBe("end");
    expect(await send()).toBe(limited);
    nowMs = 1_000_000;
    expect([await send(), await send(), await send()]).toEqual([
      "end",
      "end",
      limited,
    ]);
  });

  it("uses the per-minute rate as the burst size when the burst is 0", async () => {
    const rig = await rigs.http((_, response) => response.end("end"), {
      ratePerMinute: 3,
      clock: { nowMs: () => 0, monotonicMs: () => 0 },
    });

    const results: string[] = [];
    for (let turn = 0; turn < 4; turn += 1)
      results.push((await rig.send({ url: URL_ })).kind);

    expect(results).toEqual(["response", "response", "response", "refused"]);
  });
});
