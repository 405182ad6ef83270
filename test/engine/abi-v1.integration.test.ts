import { create, toBinary } from "@bufbuild/protobuf";
import { afterAll, beforeAll, describe, expect, it } from "vitest";

import {
  Ready,
  RunFunctionRequestSchema,
} from "../../src/gen/run_function_pb.js";
import { desired, messages, refusal, startEngine } from "../support/engine.js";
import type { TestEngine } from "../support/engine.js";

describe("engine/abi-v1", () => {
  let engine: TestEngine;
  beforeAll(async () => {
    engine = await startEngine();
  });
  afterAll(() => engine.close());

  it("loads a core module as ABI v1", async () => {
    const lease = await engine.load("v1/hello");

    expect(lease.abi).toBe(1);
    expect(lease.digest).toMatch(/^sha256:[0-9a-f]{64}$/);
    expect(lease.description).toMatch(/^Path module-\d+\.wasm$/);
    lease.release();
    lease.release();
  });

  it.each([
    { name: "a constant response", guest: "v1/hello", want: ["hello world"] },
    { name: "an empty response", guest: "v1/empty", want: [] },
    {
      name: "an _initialize export, which is called once",
      guest: "v1/initialize",
      want: ["1"],
    },
    { name: "a start function", guest: "v1/start", want: ["1"] },
    {
      name: "an unused maximum memory size of 4 GiB",
      guest: "hostile/memory-max-4gib",
      want: [],
    },
  ])("runs a module with $name", async ({ guest, want }) => {
    const response = await engine.call(guest);

    expect(messages(response)).toEqual(want);
  });

  it("returns the module's desired state", async () => {
    const response = await engine.call("v1/desired");

    expect(desired(response)?.resources["cm"]?.ready).toBe(Ready.TRUE);
  });

  it("includes an AssemblyScript abort message in the error", async () => {
    const error = await refusal(engine.call("v1/abort"));

    expect(error.code).toBe("run-trap");
    expect(error.message).toMatch(
      /failed: the module called abort; stderr: abort: no Ué at a\.ts:5:23$/,
    );
  });

  it("treats a known response field with the wrong wire type as an unknown field", async () => {
    const response = await engine.call("hostile/response-wrong-wire-type");

    expect(Buffer.from(response)).toEqual(Buffer.of(0x10, 0x01));
  });

  it("passes the request to the guest byte for byte", async () => {
    const request = toBinary(
      RunFunctionRequestSchema,
      create(RunFunctionRequestSchema, {
        meta: { tag: "c0ffee" },
        observed: {
          composite: { resource: { spec: { greeting: "grüße" } } },
        },
      }),
    );

    const response = await engine.call("v1/echo", { request });

    expect(Buffer.from(response)).toEqual(Buffer.from(request));
  });

  it("round-trips a 20 MB request when maxResponseBytes allows it", async () => {
    const detail = Buffer.alloc(20_000_000, "x");
    const request = toBinary(
      RunFunctionRequestSchema,
      create(RunFunctionRequestSchema, {
        observed: { composite: { connectionDetails: { detail } } },
      }),
    );
    const large = await startEngine({ maxResponseBytes: 32_000_000 });

    try {
      const response = await large.call("v1/echo", { request });

      expect(Buffer.compare(response, request)).toBe(0);
    } finally {
      await large.close();
    }
  });

  it("does not modify the request", async () => {
    const request = Buffer.from("\n\x03\n\x01t");
    const before = Buffer.from(request);

    await engine.call("v1/echo", { request });

    expect(request).toEqual(before);
  });

  it("returns the matching response for each of 64 concurrent calls", async () => {
    const lease = await engine.load("v1/echo");
    const requests = Array.from({ length: 64 }, (_, index) =>
      toBinary(
        RunFunctionRequestSchema,
        create(RunFunctionRequestSchema, { meta: { tag: `tag-${index}` } }),
      ),
    );

    const responses = await Promise.all(
      requests.map((request) => engine.run(lease, { request })),
    );

    expect(responses.map((bytes) => Buffer.from(bytes))).toEqual(
      requests.map((bytes) => Buffer.from(bytes)),
    );
    lease.release();
  });

  it("finishes a run whose lease is released while it runs", async () => {
    const lease = await engine.load("v1/compute");

    const running = engine.run(lease);
    lease.release();

    expect(messages(await running)).toEqual([]);
  });
});
