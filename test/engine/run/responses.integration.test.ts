import { afterAll, beforeAll, describe, expect, it } from "vitest";

import {
  messages,
  MiB,
  refusal,
  residentBytes,
  startEngine,
  type TestEngine,
} from "../../support/engine.js";

describe("engine/run/responses", () => {
  let engine: TestEngine;
  beforeAll(async () => {
    engine = await startEngine();
  });
  afterAll(() => engine.close());

  const outside = /wasmfn_run returned \d+ bytes at \d+, expected .*memory/;
  const malformed = /the response is not a RunFunctionResponse: /;
  const tooLarge = /200000000 bytes, expected at most 16777216/;
  it.each([
    {
      name: "a module returns a response outside its memory",
      guest: "hostile/response-outside",
      want: outside,
    },
    {
      name: "a module returns a response that crosses the end of its memory",
      guest: "hostile/response-crosses-end",
      want: outside,
    },
    {
      name: "a module returns a response range that wraps around 32 bits",
      guest: "hostile/response-wraps",
      want: /4294967295 bytes, expected/,
    },
    {
      name: "a module returns a 200 MB response",
      guest: "hostile/response-200mb",
      want: tooLarge,
    },
    {
      name: "a component returns a 200 MB response",
      guest: "v2/response-200mb",
      want: /bytes|fuel/,
    },
    {
      name: "a module returns invalid protobuf",
      guest: "hostile/response-garbage",
      want: malformed,
    },
    {
      name: "a module returns a truncated response",
      guest: "hostile/response-truncated",
      want: malformed,
    },
    {
      name: "a module returns a malformed desired state",
      guest: "hostile/response-bad-submessage",
      want: malformed,
    },
    {
      name: "a module returns an HTML page",
      guest: "hostile/response-text",
      want: malformed,
    },
    {
      name: "a module returns a message that is not UTF-8",
      guest: "hostile/response-bad-utf8",
      want: /not valid UTF-8/,
    },
    {
      name: "a component returns invalid protobuf",
      guest: "v2/response-garbage",
      want: malformed,
    },
    {
      name: "wasmfn_alloc returns an out-of-bounds pointer",
      guest: "hostile/alloc-oob",
      want: /wasmfn_alloc\(\d+\) returned \d+, expected .*memory/,
    },
    {
      name: "wasmfn_alloc returns a buffer that crosses the end of memory",
      guest: "hostile/alloc-crosses-end",
      want: /wasmfn_alloc\(\d+\) returned \d+, expected .*memory/,
    },
    {
      name: "wasmfn_alloc returns -1",
      guest: "hostile/alloc-negative",
      want: /wasmfn_alloc\(\d+\) returned \d+, expected .*memory/,
    },
  ])("fails the run when $name", async ({ guest, want }) => {
    const before = residentBytes();

    const error = await refusal(
      engine.call(guest, {
        request: Buffer.from("\n\x03\n\x01t"),
        memoryBytes: 256 * MiB,
      }),
    );

    expect(["response-invalid", "response-too-large", "run-trap"]).toContain(
      error.code,
    );
    expect(error.message).toMatch(/^module Path module-\d+\.wasm failed: /);
    expect(error.message).toMatch(want);
    expect(residentBytes() - before).toBeLessThan(300 * MiB);
  });

  it("does not leak memory when it refuses oversized responses", async () => {
    const lease = await engine.load("hostile/response-200mb");
    const refuseOne = () =>
      refusal(engine.run(lease, { memoryBytes: 256 * MiB }));
    await refuseOne();
    const before = residentBytes();

    for (let round = 0; round < 10; round++) await refuseOne();

    expect(residentBytes() - before).toBeLessThan(64 * MiB);
    expect(messages(await engine.call("v1/hello"))).toEqual(["hello world"]);
    lease.release();
  });
});
