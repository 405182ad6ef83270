import { EventEmitter, once } from "node:events";
import type { ServerResponse } from "node:http";

import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import type { EgressRequest } from "../../src/common/ports.js";
import { buildRequest, echo, textOf, useRigs } from "./rig.js";

const rigs = useRigs();
const url = "http://api.example.com/";
const KiB = 1024;
const never = new AbortController().signal;

/** A memory budget of `limitBytes` in total. */
function budget(limitBytes = Infinity) {
  const account = {
    bytes: 0,
    charge: (bytes: number) => (account.bytes += bytes) <= limitBytes,
  };
  return account;
}

describe("egress memory", () => {
  it("reads a request body only after the request is admitted", async () => {
    const run = (await rigs.http(echo, { maxRequests: 16 })).open();
    const body = vi.fn(() => Promise.resolve(Buffer.from("hello")));
    const post = (url: string) =>
      run.send(buildRequest({ method: "POST", url, body }), never);

    expect(textOf(await post(url))).toMatch(/: hello$/);
    for (let request = 2; request <= 16; request++)
      expect(textOf(await post("http://other.test/"))).toContain("no rule");
    expect(textOf(await post(url))).toContain("a run may make 16 requests");

    expect(body).toHaveBeenCalledOnce();
  });

  it("charges queued requests by their size, and the rest when they are sent", async () => {
    const held: ServerResponse[] = [];
    const rig = await rigs.http((_, response) => held.push(response));
    const run = rig.open();
    const account = budget();
    const headers = [["x-large", "x".repeat(10 * KiB)]] as const;

    for (let request = 0; request < 100; request++)
      void run.send(buildRequest({ url, headers }), never, account.charge);
    await expect.poll(() => held.length).toBe(16);

    const queuedBytes = account.bytes - 16 * 256 * KiB;
    expect(queuedBytes).toBeGreaterThan(84 * 10 * KiB);
    expect(queuedBytes).toBeLessThan(84 * 16 * KiB);
  });

  it("sends nothing when the run ends before the module finishes the request body", async () => {
    const rig = await rigs.http(echo);

    const result = await rig.send({
      method: "POST",
      url,
      body: () => Promise.resolve(null),
    });

    expect(textOf(result)).toBe(
      "sandbox.egress: the module did not finish the request body",
    );
    expect(rig.dialled).toEqual([]);
  });

  it.each([
    { name: "the queued request", limitBytes: 0, reads: 0, dials: 0 },
    { name: "the sent request", limitBytes: 128 * KiB, reads: 1, dials: 0 },
    { name: "the response", limitBytes: 1024 * KiB, reads: 1, dials: 1 },
  ])(
    "fails when $name does not fit the run's memory",
    async ({ limitBytes, reads, dials }) => {
      const body = vi.fn(() => Promise.resolve(Buffer.alloc(0)));
      const rig = await rigs.http((_, response) =>
        response.end(Buffer.alloc(2048 * KiB)),
      );

      const result = await rig
        .open()
        .send(buildRequest({ url, body }), never, budget(limitBytes).charge);

      expect(textOf(result)).toBe("sandbox.egress: the run is out of memory");
      expect(rig.outcomes).toEqual(["budget"]);
      expect(rig.dialled).toHaveLength(dials);
      expect(body).toHaveBeenCalledTimes(reads);
    },
  );

  it("charges a response that arrives in one-byte chunks by its total size, and frees it on release", async () => {
    const chunks = "1\r\nx\r\n".repeat(100 * KiB);
    const rig = await rigs.tcp((socket) => {
      socket.once("data", () =>
        socket.write(
          `HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n${chunks}0\r\n\r\n`,
        ),
      );
    });
    const account = budget();

    const result = await rig
      .open()
      .send(buildRequest({ url }), never, account.charge);

    expect(textOf(result)).toBe("x".repeat(100 * KiB));
    expect(account.bytes).toBe((256 + 128) * KiB);
    if (result.kind !== "response") throw new Error(result.error);
    result.release?.();
    expect(result.body.buffer.byteLength).toBe(0);
  });

  it("reuses the memory of a redirect's body for the next response", async () => {
    const rig = await rigs.http((request, response) => {
      if (request.url === "/last") response.end("last");
      else
        response
          .writeHead(302, { location: "/last" })
          .end(Buffer.alloc(512 * KiB));
    });
    const account = budget();

    const result = await rig
      .open()
      .send(buildRequest({ url }), never, account.charge);

    expect(textOf(result)).toBe("last");
    expect(account.bytes).toBe((256 + 512) * KiB);
  });
});

describe("a response that waits for memory", () => {
  beforeEach(() => {
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] });
  });
  afterEach(() => vi.useRealTimers());

  /** The server sends the first byte after `delayMs`, and the run has no memory for it. */
  async function startWait(request: Partial<EgressRequest>, delayMs = 0) {
    const events = new EventEmitter();
    const rig = await rigs.http((_, response) => {
      vi.advanceTimersByTime(delayMs);
      response.write("a");
      events.once("finish", () => response.end("b"));
    });
    const run = new AbortController();
    const charge = (bytes: number) =>
      bytes !== 64 * KiB ||
      new Promise<void>((grant) => events.emit("wait", grant));
    const result = rig
      .open()
      .send(buildRequest({ url, ...request }), run.signal, charge);
    const [grant] = await once(events, "wait");
    return { result, grant, run, finish: () => events.emit("finish") };
  }

  it.each([
    { name: "the runtime's timeout", request: {} },
    { name: "the module's timeout", request: { timeoutMs: 1_000 } },
    {
      name: "the between-bytes timeout",
      request: { timeouts: { betweenBytesMs: 1_000 } },
    },
  ])("does not run down $name", async ({ request }) => {
    const { result, grant, finish } = await startWait(request);

    await vi.advanceTimersByTimeAsync(60_000);
    grant();
    finish();

    expect(textOf(await result)).toBe("ab");
  });

  it.each([
    { request: {}, remainingMs: 6_000, want: "longer than 10 s" },
    {
      request: { timeouts: { betweenBytesMs: 1_000 } },
      remainingMs: 1_000,
      want: "between",
    },
  ])(
    "times out $remainingMs ms after the wait if the server stalls",
    async ({ request, remainingMs, want }) => {
      const { result, grant } = await startWait(request, 4_000);
      const settled = vi.fn();
      void result.then(settled);
      await vi.advanceTimersByTimeAsync(60_000);

      grant();
      await vi.advanceTimersByTimeAsync(remainingMs - 1);
      expect(settled).not.toHaveBeenCalled();
      await vi.advanceTimersByTimeAsync(1);

      expect(textOf(await result)).toContain(want);
    },
  );

  it("ends with its run", async () => {
    const { result, run } = await startWait({});

    run.abort();

    expect(textOf(await result)).toBe("sandbox.egress: the run has ended");
  });
});
