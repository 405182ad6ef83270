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

/** How a guest's request gets out of the sandbox and its answer back, in each ABI. */
describe("integration/engine/egress", () => {
  let engine: TestEngine;
  beforeAll(async () => {
    engine = await startEngine();
  });
  afterAll(() => engine.close());

  it("hands wasmfn.http's request on, and the answer back", async () => {
    const { asked, egress } = answering({
      kind: "answer",
      status: 201,
      headers: [
        ["content-type", "text/plain"],
        ["set-cookie", "a=1"],
        ["set-cookie", "b=é"],
      ],
      body: Buffer.from("hello"),
    });

    const [reply = ""] = messages(await engine.call("v1/http", { egress }));

    expect(asked).toMatchObject([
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

  it("tells wasmfn.http why there is no answer", async () => {
    const { egress } = answering(REFUSAL);

    const [reply = ""] = messages(await engine.call("v1/http", { egress }));

    expect(JSON.parse(reply)).toEqual({ status: 0, error: REFUSED });
  });

  it("says what is wrong with a document that is no request", async () => {
    const { asked, egress } = answering(REFUSAL);

    await engine.call("hostile/http-bad-json", { egress });

    expect(asked).toEqual([]);
  });

  it.each([
    { guest: "p2/http", refused: "00000126" },
    { guest: "p3/http", refused: "00000126" },
  ])("does the same for wasi:http: $guest", async ({ guest, refused }) => {
    const ok = answering({
      kind: "answer",
      status: 200,
      headers: [],
      body: new Uint8Array(),
    });

    expect(messages(await engine.call(guest, { egress: ok.egress }))).toEqual([
      "00000000",
    ]);
    expect(ok.asked).toMatchObject([
      { method: "GET", url: "https://api.example.com/", headers: [] },
    ]);
    const { egress } = answering(REFUSAL);
    // internal-error, which carries the words.
    expect(messages(await engine.call(guest, { egress }))).toEqual([refused]);
  });

  it.each(["v1/http", "p2/http", "p3/http"])(
    "reports why a request failed, also without a grant: %s",
    async (guest) => {
      const reported: unknown[] = [];
      const onEgressFailures = (failures: unknown) => reported.push(failures);
      const { egress } = answering(REFUSAL);

      await engine.call(guest, { egress, onEgressFailures });
      await engine.call(guest, { onEgressFailures });

      expect(reported).toMatchObject([
        [{ error: REFUSED, summary: REFUSAL.summary, afterRedirect: false }],
        [{ summary: "sandbox.egress: no egress is granted to this module" }],
      ]);
    },
  );

  it.each(["v1/http", "p2/http", "p3/http"])(
    "does not count the wait as the guest's time: %s",
    async (guest) => {
      const egress: RunEgress = {
        ask: async () => {
          await new Promise((resolve) => setTimeout(resolve, 2_000));
          return REFUSAL;
        },
      };

      const response = await engine.call(guest, { egress, timeoutMs: 1_500 });

      expect(messages(response)).toHaveLength(1);
    },
  );

  it.each(["v1/http", "p2/http", "p3/http"])(
    "ends the wait with the request's deadline, and tells who asks: %s",
    async (guest) => {
      const signals: AbortSignal[] = [];
      const egress: RunEgress = {
        ask: (_request, signal) =>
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

  it("ends with a run that writes nothing to a body for ever", async () => {
    const { asked, egress } = answering(REFUSAL);
    const before = process.memoryUsage().rss;

    const { outcome } = await timed(
      engine.call("p2/http-empty-writes", { egress, timeoutMs: 500 }),
    );

    expect(outcome).toMatchObject({ reason: { code: "run-timeout" } });
    expect(process.memoryUsage().rss - before).toBeLessThan(64 * MiB);
    expect(asked).toEqual([]);
  });

  it("passes wasi:http timeouts on, except one that no timer can hold", async () => {
    const { asked, egress } = answering(REFUSAL);

    await engine.call("p2/http-options", { egress, request: Buffer.alloc(0) });

    expect(asked.map(({ timeouts }) => timeouts)).toEqual([
      { connectMs: 1_000, firstByteMs: 2_001 },
    ]);
  });

  it.each([
    { timeout: "connect", code: "00000108" },
    { timeout: "read", code: "00000109" },
  ] as const)(
    "returns the wasi:http error code for a $timeout timeout",
    async ({ code, timeout }) => {
      const { egress } = answering({ ...REFUSAL, timeout });

      for (const guest of ["p2/http", "p3/http"])
        expect(messages(await engine.call(guest, { egress }))).toEqual([code]);
    },
  );

  it("sends the body of a GET that has Content-Length", async () => {
    const bodies: string[] = [];
    const egress: RunEgress = {
      async ask({ body }) {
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
      egress: { ask: () => new Promise(() => undefined) },
      request: Buffer.alloc(1),
      onEgressFailures: (failures) => reported.push(...failures),
    });

    expect(messages(response)).toEqual(["00000126"]);
    expect(reported).toMatchObject([
      { error: expect.stringContaining("needs a Content-Length header") },
    ]);
  });

  it("lets others run while 64 wait", async () => {
    let answer = (): void => undefined;
    const answered = new Promise<void>((resolve) => (answer = resolve));
    const egress: RunEgress = {
      ask: async () => {
        await answered;
        return REFUSAL;
      },
    };
    const waiting = Array.from({ length: 64 }, () =>
      engine.call("v1/http", { egress }),
    );

    expect(messages(await engine.call("v1/hello"))).toHaveLength(1);
    answer();

    expect(await Promise.all(waiting)).toHaveLength(64);
  });

  it("survives whoever fails to answer", async () => {
    const egress: RunEgress = {
      ask: () => Promise.reject(new Error("a mistake")),
    };

    const [reply = ""] = messages(await engine.call("v1/http", { egress }));

    expect(JSON.parse(reply)).toEqual({
      status: 0,
      error: "sandbox.egress: the runtime failed",
    });
  });
});

function answering(answer: Awaited<ReturnType<RunEgress["ask"]>>) {
  const asked: EgressRequest[] = [];
  const egress: RunEgress = {
    ask(request) {
      asked.push(request);
      return Promise.resolve(answer);
    },
  };
  return { asked, egress };
}
