import { afterAll, beforeAll, describe, expect, it } from "vitest";

import type { EgressRequest, RunEgress } from "../../../src/common/ports.js";
import {
  HOUR_MS,
  messages,
  MiB,
  startEngine,
  timed,
  type TestEngine,
} from "../../support/engine.js";

const REFUSED = 'sandbox.egress: no rule for host "api.example.com" admits it';
const REFUSAL = {
  kind: "refused",
  error: REFUSED,
  summary: "sandbox.egress: no rule",
  afterRedirect: false,
} as const;

const HTTP_GUESTS = [
  ["v1/http", "wasmfn.http"],
  ["p2/http", "wasi:http 0.2"],
  ["p3/http", "wasi:http 0.3"],
];

/**
 * Tests how a guest's HTTP request reaches the egress client and how the response returns, for each
 * ABI.
 */
describe("engine/run/egress", () => {
  let engine: TestEngine;
  beforeAll(async () => {
    engine = await startEngine();
  });
  afterAll(() => engine.close());

  it("forwards a wasmfn.http request and returns the response", async () => {
    const { requests, egress } = fakeEgress({
      kind: "response",
      status: 201,
      headers: [
        ["content-type", "text/plain"],
        ["set-cookie", "a=1"],
        ["set-cookie", "b=é"],
      ],
      body: Buffer.from("hello"),
    });

    const [reply = ""] = messages(await engine.call("v1/http", { egress }));

    expect(requests).toMatchObject([
      { method: "GET", url: "https://api.example.com/", headers: [] },
    ]);
    expect(JSON.parse(reply)).toEqual({
      status: 201,
      headers: {
        "Content-Type": ["text/plain"],
        "Set-Cookie": ["a=1", "b=\ufffd"],
      },
      body: Buffer.from("hello").toString("base64"),
    });
  });

  it("returns the error to wasmfn.http when the request is refused", async () => {
    const { egress } = fakeEgress(REFUSAL);

    const [reply = ""] = messages(await engine.call("v1/http", { egress }));

    expect(JSON.parse(reply)).toEqual({ status: 0, error: REFUSED });
  });

  it("sends nothing for a malformed wasmfn.http request", async () => {
    const { requests, egress } = fakeEgress(REFUSAL);

    await engine.call("hostile/http-bad-json", { egress });

    expect(requests).toEqual([]);
  });

  it.each([
    { name: "wasi:http 0.2", guest: "p2/http", refused: "00000126" },
    { name: "wasi:http 0.3", guest: "p3/http", refused: "00000126" },
  ])(
    "forwards a $name request and returns its response or error",
    async ({ guest, refused }) => {
      const ok = fakeEgress({
        kind: "response",
        status: 200,
        headers: [],
        body: new Uint8Array(),
      });

      expect(messages(await engine.call(guest, { egress: ok.egress }))).toEqual(
        ["00000000"],
      );
      expect(ok.requests).toMatchObject([
        { method: "GET", url: "https://api.example.com/", headers: [] },
      ]);
      const { egress } = fakeEgress(REFUSAL);
      // The wasi:http error code internal-error, which carries the message.
      expect(messages(await engine.call(guest, { egress }))).toEqual([refused]);
    },
  );

  it.each(HTTP_GUESTS)(
    "reports why a $1 request failed, even without an egress grant",
    async (guest) => {
      const reported: unknown[] = [];
      const onEgressFailures = (failures: unknown) => reported.push(failures);
      const { egress } = fakeEgress(REFUSAL);

      await engine.call(guest, { egress, onEgressFailures });
      await engine.call(guest, { onEgressFailures });

      expect(reported).toMatchObject([
        [{ error: REFUSED, summary: REFUSAL.summary, afterRedirect: false }],
        [{ summary: "sandbox.egress: no egress is granted to this module" }],
      ]);
    },
  );

  it.concurrent.each(HTTP_GUESTS)(
    "does not count the wait for a $1 response against limits.timeout",
    async (guest) => {
      const egress: RunEgress = {
        send: async () => {
          await new Promise((resolve) => setTimeout(resolve, 2_000));
          return REFUSAL;
        },
      };

      const response = await engine.call(guest, { egress, timeoutMs: 1_500 });

      expect(messages(response)).toHaveLength(1);
    },
  );

  it.concurrent.each(HTTP_GUESTS)(
    "aborts a pending $1 request at the request deadline",
    async (guest) => {
      const signals: AbortSignal[] = [];
      const egress: RunEgress = {
        send: (_request, signal) =>
          new Promise((resolve) => {
            signals.push(signal);
            signal.addEventListener("abort", () => resolve(REFUSAL));
          }),
      };

      const { outcome } = await timed(
        engine.call(guest, { egress, timeoutMs: HOUR_MS, deadlineMs: 1_500 }),
      );

      expect(outcome).toMatchObject({ reason: { code: "run-deadline" } });
      expect(signals.map(({ aborted }) => aborted)).toEqual([true]);
    },
  );

  it("times out a guest that loops on empty body writes, without buffering them", async () => {
    const { requests, egress } = fakeEgress(REFUSAL);
    const before = process.memoryUsage().rss;

    const { outcome } = await timed(
      engine.call("p2/http-empty-writes", { egress, timeoutMs: 500 }),
    );

    expect(outcome).toMatchObject({ reason: { code: "run-timeout" } });
    expect(process.memoryUsage().rss - before).toBeLessThan(64 * MiB);
    expect(requests).toEqual([]);
  });

  it("forwards wasi:http timeouts, except one that is too long for a timer", async () => {
    const { requests, egress } = fakeEgress(REFUSAL);

    await engine.call("p2/http-options", { egress, request: Buffer.alloc(0) });

    expect(requests.map(({ timeouts }) => timeouts)).toEqual([
      { connectMs: 1_000, firstByteMs: 2_001 },
    ]);
  });

  it.each([
    { timeout: "connect", code: "00000108" },
    { timeout: "read", code: "00000109" },
  ] as const)(
    "returns the wasi:http error code for a $timeout timeout",
    async ({ code, timeout }) => {
      const { egress } = fakeEgress({ ...REFUSAL, timeout });

      for (const guest of ["p2/http", "p3/http"])
        expect(messages(await engine.call(guest, { egress }))).toEqual([code]);
    },
  );

  it("sends the body of a GET that has Content-Length", async () => {
    const bodies: string[] = [];
    const egress: RunEgress = {
      async send({ body }) {
        const bytes = typeof body === "function" ? await body() : body;
        bodies.push(Buffer.from(bytes ?? []).toString());
        return REFUSAL;
      },
    };

    await engine.call("p2/http-options", { egress, request: Buffer.alloc(2) });

    expect(bodies).toEqual(["api"]);
  });

  it("fails a GET with a body but without Content-Length", async () => {
    const reported: unknown[] = [];

    const response = await engine.call("p2/http-options", {
      egress: { send: () => new Promise(() => undefined) },
      request: Buffer.alloc(1),
      onEgressFailures: (failures) => reported.push(...failures),
    });

    expect(messages(response)).toEqual(["00000126"]);
    expect(reported).toMatchObject([
      { error: expect.stringContaining("needs a Content-Length header") },
    ]);
  });

  it("runs other modules while 64 runs wait for HTTP responses", async () => {
    let respond = (): void => undefined;
    const responded = new Promise<void>((resolve) => (respond = resolve));
    const egress: RunEgress = {
      send: async () => {
        await responded;
        return REFUSAL;
      },
    };
    const waiting = Array.from({ length: 64 }, () =>
      engine.call("v1/http", { egress }),
    );

    expect(messages(await engine.call("v1/hello"))).toHaveLength(1);
    respond();

    expect(await Promise.all(waiting)).toHaveLength(64);
  });

  it("returns a generic error to the guest when the egress client throws", async () => {
    const egress: RunEgress = {
      send: () => Promise.reject(new Error("a bug")),
    };

    const [reply = ""] = messages(await engine.call("v1/http", { egress }));

    expect(JSON.parse(reply)).toEqual({
      status: 0,
      error: "sandbox.egress: the runtime failed",
    });
  });
});

function fakeEgress(result: Awaited<ReturnType<RunEgress["send"]>>) {
  const requests: EgressRequest[] = [];
  const egress: RunEgress = {
    send(request) {
      requests.push(request);
      return Promise.resolve(result);
    },
  };
  return { requests, egress };
}
