import { afterAll, beforeAll, describe, expect, it } from "vitest";

import {
  createLogCollector,
  messages,
  refusal,
  startEngine,
  timed,
  type TestEngine,
} from "../../support/engine.js";

/**
 * Tests `wasmfn.log` and `wasmfn.http` (ABI v1) and `log` (ABI v2), including with hostile guests.
 */
describe("engine/run/host-calls", () => {
  let engine: TestEngine;
  beforeAll(async () => {
    engine = await startEngine();
  });
  afterAll(() => engine.close());

  it("forwards wasmfn.log lines with their level and fields", async () => {
    const { logger, lines } = createLogCollector();

    await engine.call("v1/log", { logger });

    expect(lines.map(({ level }) => level)).toEqual(["info", "debug"]);
    const [first, second] = lines.map(({ fields }) => JSON.stringify(fields));
    expect(first).toContain("rendered");
    expect(first).toContain('"objects":"3"');
    expect(first).toContain('"kind":"ConfigMap"');
    expect(second).toContain("details");
  });

  it("returns an in-band error from wasmfn.http without an egress grant", async () => {
    const response = await engine.call("v1/http");

    const reply: unknown = JSON.parse(messages(response)[0] ?? "");
    expect(reply).toEqual({
      status: 0,
      error: expect.stringMatching(/^sandbox\.egress: /) as string,
    });
  });

  it("returns an in-band error for a wasmfn.http request that is not JSON", async () => {
    expect(messages(await engine.call("hostile/http-bad-json"))).toEqual([
      "00000001",
    ]);
  });

  it.each([
    {
      name: "invalid JSON",
      guest: "hostile/log-bad-json",
      want: "not json {{{",
    },
    {
      name: "at an unknown level",
      guest: "hostile/log-bad-level",
      want: "level 99",
    },
    { name: "invalid UTF-8", guest: "hostile/log-bad-utf8", want: "msg" },
    {
      name: "30,000 nested JSON arrays",
      guest: "hostile/log-deep-json",
      want: "deep",
    },
    {
      name: "a 16 MiB message",
      guest: "hostile/log-huge",
      want: '"guest":"xxxx',
    },
  ])(
    "logs one bounded line when a guest logs $name",
    async ({ guest, want }) => {
      const { logger, lines } = createLogCollector();

      await engine.call(guest, { logger });

      expect(lines).toHaveLength(1);
      expect(JSON.stringify(lines)).toContain(want);
      expect(JSON.stringify(lines).length).toBeLessThan(20_000);
    },
  );

  it("escapes control characters in message, key and value", async () => {
    const { logger, lines } = createLogCollector();

    await engine.call("hostile/log-control", { logger });

    const [line] = lines;
    expect(lines).toHaveLength(1);
    expect(flatText(line?.fields)).toContain("forged");
    expect(flatText(line?.fields)).not.toMatch(/\p{Cc}/u);
  });

  it.each([
    {
      name: "a module logs from an out-of-bounds pointer",
      guest: "hostile/log-bad-pointer",
      want: "wasmfn.log",
    },
    {
      name: "a module logs with a length that wraps around the address space",
      guest: "hostile/log-bad-length",
      want: "wasmfn.log",
    },
    {
      name: "a module passes an out-of-bounds pointer to wasmfn.http",
      guest: "hostile/http-bad-pointer",
      want: "wasmfn.http",
    },
    {
      name: "a component logs from an out-of-bounds pointer",
      guest: "v2/log-bad-pointer",
      want: /pointer|bounds|string/,
    },
    {
      name: "a component logs at an unknown level",
      guest: "v2/log-bad-level",
      want: /discriminant|enum|variant/,
    },
    {
      name: "a component logs 60 million out-of-bounds key-value pairs",
      guest: "v2/log-huge-list",
      want: /list|bounds|pointer|fuel/,
    },
    {
      name: "a component logs 4,000 key-value pairs that overlap in memory",
      guest: "v2/log-amplify",
      want: /fuel|limit|large/,
    },
  ])("traps, and reports the cause, when $name", async ({ guest, want }) => {
    const error = await refusal(engine.call(guest));

    expect(error.code).toBe("run-trap");
    expect(error.message).toMatch(/^module Path module-\d+\.wasm failed: /);
    expect(error.message).toMatch(want);
  });

  it("truncates a log flood and reports the number of dropped lines", async () => {
    const { logger, lines } = createLogCollector();

    await engine.call("hostile/log-flood", { logger });

    expect(lines.length).toBeGreaterThan(10);
    expect(lines.length).toBeLessThan(5_000);
    const dropped = lines.at(-1)?.fields["droppedLines"];
    expect(Number(dropped) + lines.length - 1).toBe(100_000);
  });

  it("stops a guest that recurses through a host call", async () => {
    const { outcome } = await timed(
      engine.call("hostile/http-reentrant", { timeoutMs: 500 }),
    );

    expect(outcome).toMatchObject({ status: "rejected" });
    await expect.poll(() => engine.runsInFlight()).toBe(0);
    expect(messages(await engine.call("v1/hello"))).toEqual(["hello world"]);
  });
});

/** Joins all keys and values at any depth, without JSON escaping. */
function flatText(value: unknown): string {
  if (typeof value !== "object" || value === null) return String(value);
  return Object.entries(value)
    .map(([key, member]) => `${key} ${flatText(member)}`)
    .join(" ");
}
