import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { createContinueFilter } from "../../src/egress/connections/continue-filter.js";
import { rule, textOf, useRigs } from "./rig.js";

const rigs = useRigs();
const API = { url: "http://api.example.com/" };
const CONTINUE = "HTTP/1.1 100 Continue\r\n\r\n";
const ok = (body: string) =>
  `HTTP/1.1 200 OK\r\ncontent-length: ${body.length}\r\n\r\n${body}`;

/** A server that sends the same bytes for each request on a connection. */
const sending = (bytes: string) =>
  rigs.tcp((socket) => socket.on("data", () => socket.write(bytes)));

describe("egress: valid but unusual responses", () => {
  it.each([204, 304])("accepts %i with Content-Length", async (status) => {
    const rig = await sending(
      `HTTP/1.1 ${status} X\r\nContent-Length: 12\r\n\r\n`,
    );

    for (const result of [await rig.send(API), await rig.send(API)])
      expect(result).toMatchObject({
        status,
        headers: [["Content-Length", "12"]],
        body: { length: 0 },
      });
  });

  it("skips an unexpected 100 Continue, also on a reused connection", async () => {
    const rig = await sending(CONTINUE + ok(CONTINUE));

    expect(textOf(await rig.send(API))).toBe(CONTINUE);
    expect(textOf(await rig.send(API))).toBe(CONTINUE);
    expect(rig.dialled).toHaveLength(1);
  });

  it("limits the number of 100 Continue responses", async () => {
    const rig = await sending(CONTINUE.repeat(9) + ok(""));

    expect(textOf(await rig.send(API))).toContain("too many interim");
  });

  it("rewrites only the interim status codes, however the bytes are chunked", async () => {
    const interim = fc.record({
      status: fc.constantFrom(100, 102, 103, 110),
      header: fc.constantFrom("", "x: HTTP/1.1 100\r\n", "a: b\r\nc: d\r\n"),
    });
    const body = fc.array(fc.constantFrom(CONTINUE, "\r\n", "\n", "100", "x"));
    const sizes = fc.array(fc.integer({ min: 1, max: 30 }), { minLength: 1 });

    await fc.assert(
      fc.property(fc.array(interim), body, sizes, (interims, parts, chunks) => {
        const text = (hundred: number) =>
          interims
            .map(
              ({ header, status }) =>
                `HTTP/1.1 ${status === 100 ? hundred : status} X\r\n${header}\r\n`,
            )
            .join("") + ok(parts.join(""));
        const bytes = Buffer.from(text(100));
        const filter = createContinueFilter();

        for (let at = 0, turn = 0; at < bytes.length; turn += 1) {
          const end = at + (chunks[turn % chunks.length] ?? 1);
          filter(bytes.subarray(at, end));
          at = end;
        }

        expect(bytes.toString()).toBe(text(102));
      }),
    );
  });

  it.each([
    ["UTF-8", Buffer.from("/ü?ü").toString("latin1"), "/%C3%BC?%C3%BC"],
    ["Latin-1", "/ü", "/%FC"],
  ])(
    "follows a Location header encoded in %s byte for byte",
    async (_, location, want) => {
      const rig = await rigs.http(({ url }, response) => {
        if (url === "/") response.writeHead(302, { location });
        response.end(url === "/" ? undefined : url);
      });

      expect(textOf(await rig.send(API))).toBe(want);
    },
  );
});

describe("egress: a module's wasi:http timeouts", () => {
  const expired = (phase: string, timeout: string) => ({
    error: `sandbox.egress: the module's ${phase} timeout expired`,
    timeout,
  });

  it("applies the connect timeout", async () => {
    const rig = rigs.add(1, { silent: ["93.184.215.14"] });

    const result = await rig.send({ ...API, timeouts: { connectMs: 50 } });

    expect(result).toMatchObject(expired("connect", "connect"));
  });

  it("closes a connection that is still being opened when its run ends", async () => {
    const run = new AbortController();
    let closed;
    const rig = await rigs.tcp(
      (socket) => {
        closed = new Promise((resolve) => socket.on("close", resolve));
        socket.on("data", () => run.abort());
      },
      { rules: [rule({ scheme: "https" })] },
    );
    const timeouts = { connectMs: 3_600_000 };

    await rig.send({ url: `https://${rule().host}/`, timeouts }, run.signal);

    await expect(closed).resolves.toBeDefined();
  });

  it("applies the first-byte timeout, also after a redirect", async () => {
    const rig = await rigs.http(({ url }, response) => {
      if (url === "/") response.writeHead(302, { location: "/hang" }).end();
    });

    const result = await rig.send({ ...API, timeouts: { firstByteMs: 1_000 } });

    expect(result).toMatchObject({
      error:
        "sandbox.egress: redirected: the module's first-byte timeout expired",
      timeout: "read",
    });
  });

  it("applies the between-bytes timeout", async () => {
    const rig = await sending("HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nx");

    const result = await rig.send({ ...API, timeouts: { betweenBytesMs: 50 } });

    expect(result).toMatchObject(expired("between-bytes", "read"));
  });

  it("allows a steadily streaming body to take longer in total than each timeout", async () => {
    const rig = await rigs.http((_, response) => {
      const timer = setInterval(() => response.write("x"), 50);
      setTimeout(() => {
        clearInterval(timer);
        response.end();
      }, 1_500);
    });
    const timeouts = {
      connectMs: 1_000,
      firstByteMs: 1_000,
      betweenBytesMs: 1_000,
    };

    expect(await rig.send({ ...API, timeouts })).toMatchObject({ status: 200 });
  });
});
