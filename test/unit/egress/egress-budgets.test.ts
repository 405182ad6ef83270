import type { Socket } from "node:net";

import { describe, expect, it } from "vitest";

import type { Digest } from "../../../src/common/ports.js";
import { asked, textOf, useRigs } from "./rig.js";

const rigs = useRigs();
const URL_ = "http://api.example.com/";
const MB = 1024 * 1024;
const never = new AbortController().signal;

/** A server that writes `text` when it is asked, and `more` after each time that was taken. */
function saying(text: string, more = ""): (socket: Socket) => void {
  return (socket) => {
    const goOn = (): void => {
      if (more === "") return;
      while (!socket.destroyed && socket.write(more));
      socket.once("drain", goOn);
    };
    socket.once("data", () => socket.write(text, goOn));
  };
}

const endless = [
  {
    name: "a body that has no end",
    text: "HTTP/1.1 200 OK\r\n\r\n",
    more: "x".repeat(64 * 1024),
    error: "the answer is larger than 4194304 bytes",
  },
  {
    name: "a header that has no end",
    text: "HTTP/1.1 200 OK\r\nx: ",
    more: "x".repeat(4096),
    error: "the response has more than 65536 header bytes",
  },
  {
    name: "headers that have no end",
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
    name: "trailers that have no end",
    text: "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n0\r\n",
    more: "x: 1\r\n".repeat(100),
    error: "the response has more than 65536 header bytes",
  },
  {
    name: "interim answers that have no end",
    text: "HTTP/1.1 103 Early Hints\r\n\r\n",
    more: "HTTP/1.1 103 Early Hints\r\n\r\n",
    error: "the server sent too many interim (1xx) responses",
  },
];

describe("egress/egress: budgets", () => {
  it.each(endless)("ends $name", async ({ error, more, text }) => {
    const rig = await rigs.tcp(saying(text, more));

    const answer = await rig.ask({ url: URL_ });

    expect(textOf(answer)).toBe(`sandbox.egress: ${error}`);
    expect(rig.outcomes).toEqual(["budget"]);
    await expect.poll(() => rigs.servers.openConnections).toBe(0);
  });

  it("takes 4,096 headers and 4 MiB", async () => {
    const rig = await rigs.tcp(
      saying(
        `HTTP/1.1 200 OK\r\n${"a: 1\r\n".repeat(4_095)}content-length: ${4 * MB}\r\n\r\n${"x".repeat(4 * MB)}`,
      ),
    );

    const answer = await rig.ask({ url: URL_ });

    expect(answer).toMatchObject({ kind: "answer", status: 200 });
    expect(textOf(answer)).toHaveLength(4 * MB);
  });

  it("leaves a body packed that nobody asked to be packed", async () => {
    const rig = await rigs.http((_, response) => {
      response.writeHead(200, { "content-encoding": "gzip" });
      response.end("not unpacked");
    });

    expect(textOf(await rig.ask({ url: URL_ }))).toBe("not unpacked");
  });

  it("sends neither too many headers nor too much", async () => {
    const rig = await rigs.http((_, response) => response.end());
    const manyHeaders = Array.from(
      { length: 4_097 },
      () => ["a", "1"] as const,
    );

    const [names, bytes, body, wrong] = [
      await rig.ask({ url: URL_, headers: manyHeaders }),
      await rig.ask({ url: URL_, headers: [["a", "x".repeat(64 * 1024)]] }),
      await rig.ask({ url: URL_, body: Buffer.alloc(4 * MB + 1) }),
      await rig.ask({ url: URL_, headers: [["a", "hunter2\r\nb: 1"]] }),
    ].map(textOf);

    expect(names).toContain("the request has more than 4096 headers");
    expect(bytes).toContain("the request has more than 65536 header bytes");
    expect(body).toContain("the request is larger than 4194304 bytes");
    expect(wrong).toBe(
      "sandbox.egress: the request has a header that is not valid",
    );
    await expect.poll(() => rigs.servers.openConnections).toBe(0);
  });

  it("cuts a server that drips when the run is over", async () => {
    const dripped: Socket[] = [];
    const rig = await rigs.tcp((socket) => {
      dripped.push(socket);
      socket.write("HTTP/1.1 200 OK\r\ncontent-length: 100\r\n\r\n");
      const timer = setInterval(() => socket.write("x"), 20);
      socket.on("close", () => clearInterval(timer));
    });
    const run = new AbortController();

    const answer = rig.ask({ url: URL_ }, run.signal);
    await expect.poll(() => dripped[0]?.bytesWritten).toBeGreaterThan(42);
    run.abort();

    expect(textOf(await answer)).toBe("sandbox.egress: the run is over");
    await expect.poll(() => rigs.servers.openConnections).toBe(0);
    expect(rig.outcomes).toEqual(["error"]);
  });

  it("cuts a server that drips when the request's own time is up", async () => {
    const rig = await rigs.tcp(
      (socket) => {
        const timer = setInterval(() => socket.write("H"), 20);
        socket.on("close", () => clearInterval(timer));
      },
      { maxCallMs: 100 },
    );

    const answer = await rig.ask({ url: URL_ });

    expect(answer.kind).toBe("refused");
    await expect.poll(() => rigs.servers.openConnections).toBe(0);
  });

  it("says that a silent server took too long", async () => {
    const rig = await rigs.tcp((socket) => socket.resume(), { maxCallMs: 100 });

    expect(textOf(await rig.ask({ url: URL_ }))).toBe(
      "sandbox.egress: it took longer than 0.1 s",
    );
    expect(rig.outcomes).toEqual(["budget"]);
    await expect.poll(() => rigs.servers.openConnections).toBe(0);
  });

  it("asks nobody for a run that is over, or after close", async () => {
    const rig = await rigs.http((_, response) => response.end());

    await rig.ask({ url: URL_ }, AbortSignal.abort());
    await rig.close();
    const answer = await rig.ask({ url: URL_ });

    expect(textOf(answer)).toBe("sandbox.egress: the run is over");
    expect(rigs.servers.connections).toBe(0);
  });

  it("closes what is under way", async () => {
    const rig = await rigs.tcp((socket) => socket.resume());
    const answer = rig.ask({ url: URL_ });
    await expect.poll(() => rigs.servers.openConnections).toBe(1);

    await rig.close();

    expect((await answer).kind).toBe("refused");
    await expect.poll(() => rigs.servers.openConnections).toBe(0);
  });

  it("lets a run ask 16 times, redirects and refusals counted", async () => {
    let seen = 0;
    const rig = await rigs.http(({ url }, response) => {
      seen += 1;
      if (url === "/") response.writeHead(302, { location: "/next" });
      response.end("end");
    });
    const run = rig.open();
    await run.ask(asked({ url: "http://evil.test/" }), never);
    await run.ask(asked({ url: `${URL_}next` }), never);

    const answers: string[] = [];
    for (let turn = 0; turn < 20; turn += 1)
      answers.push(textOf(await run.ask(asked({ url: URL_ }), never)));

    expect(answers.slice(0, 7)).toEqual(Array(7).fill("end"));
    expect(new Set(answers.slice(7))).toEqual(
      new Set(["sandbox.egress: a run may make 16 requests"]),
    );
    expect(seen).toBe(15);
    expect(rig.outcomes).toHaveLength(22);
    // One says that nothing is left, and the others would say no more.
    expect(rig.lines).toHaveLength(10);
  });

  it("counts what is no URL, too, and fills no log with it", async () => {
    const rig = await rigs.http((_, response) => response.end());
    const run = rig.open();

    for (let turn = 0; turn < 100; turn += 1)
      await run.ask(asked({ url: "hunter2" }), never);

    expect(rig.outcomes).toHaveLength(100);
    expect(rig.lines).toHaveLength(17);
  });

  it("lets a run ask 16 times at once", async () => {
    const rig = await rigs.http((_, response) => response.end("end"));
    const run = rig.open();

    const answers = await Promise.all(
      Array.from({ length: 17 }, () => run.ask(asked({ url: URL_ }), never)),
    );

    expect(answers.filter(({ kind }) => kind === "answer")).toHaveLength(16);
  });

  it("limits what a module asks in a minute, whichever run it is in", async () => {
    let nowMs = 0;
    const rig = await rigs.http((_, response) => response.end("end"), {
      ratePerMinute: 60,
      rateBurst: 2,
      clock: { nowMs: () => 0, monotonicMs: () => nowMs },
    });
    const other: Digest = `sha256:${"1".repeat(64)}`;
    const ask = async (digest?: Digest) =>
      textOf(
        await rig.open(digest && { digest }).ask(asked({ url: URL_ }), never),
      );
    const limited =
      "sandbox.egress: this module exceeded its limit of requests per minute";

    expect([await ask(), await ask(), await ask()]).toEqual([
      ...["end", "end", limited],
    ]);
    expect(await ask(other)).toBe("end");
    nowMs = 999;
    expect(await ask()).toBe(limited);
    nowMs = 1_000;
    expect(await ask()).toBe("end");
    expect(await ask()).toBe(limited);
    nowMs = 1_000_000;
    expect([await ask(), await ask(), await ask()]).toEqual([
      ...["end", "end", limited],
    ]);
  });

  it("takes a minute's worth for a burst of 0", async () => {
    const rig = await rigs.http((_, response) => response.end("end"), {
      ratePerMinute: 3,
      clock: { nowMs: () => 0, monotonicMs: () => 0 },
    });

    const answers: string[] = [];
    for (let turn = 0; turn < 4; turn += 1)
      answers.push((await rig.ask({ url: URL_ })).kind);

    expect(answers).toEqual(["answer", "answer", "answer", "refused"]);
  });
});
