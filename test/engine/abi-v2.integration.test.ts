import { create, toBinary } from "@bufbuild/protobuf";
import { afterAll, beforeAll, describe, expect, it } from "vitest";

import { RunFunctionRequestSchema } from "../../src/gen/run_function_pb.js";
import {
  createLogCollector,
  messages,
  MiB,
  refusal,
  startEngine,
  type TestEngine,
} from "../support/engine.js";
import { assembleText } from "../support/guests.js";
import { manyMemories } from "../support/hostile-modules.js";

describe("engine/abi-v2", () => {
  let engine: TestEngine;
  beforeAll(async () => {
    engine = await startEngine();
  });
  afterAll(() => engine.close());

  it("loads a component as ABI v2", async () => {
    const lease = await engine.load("v2/hello");

    expect(lease.abi).toBe(2);
    lease.release();
  });

  it.each([
    { name: "a plain func", guest: "v2/hello", want: ["hello world"] },
    {
      name: "an async func lifted synchronously",
      guest: "v2/sync-lifted",
      want: ["hello world"],
    },
    {
      name: "an async func lifted with a callback, after a yield",
      guest: "v2/async-lifted",
      want: ["hello world"],
    },
    {
      name: "an async func lifted with a callback, without yielding",
      guest: "v2/async-immediate",
      want: ["hello world"],
    },
    {
      name: "a func that returns an empty response",
      guest: "v2/empty",
      want: [],
    },
    {
      name: "a func that uses WASI 0.2 and 0.3 imports",
      guest: "v2/import-p3",
      want: ["hello world"],
    },
  ])(
    "runs a component whose `run` export is $name",
    async ({ guest, want }) => {
      const response = await engine.call(guest);

      expect(messages(response)).toEqual(want);
    },
  );

  it("passes a 5 MB request to the guest byte for byte", async () => {
    const detail = Buffer.alloc(5_000_000, "x");
    const request = toBinary(
      RunFunctionRequestSchema,
      create(RunFunctionRequestSchema, {
        observed: { composite: { connectionDetails: { detail } } },
      }),
    );

    const response = await engine.call("v2/echo", { request });

    expect(Buffer.compare(response, request)).toBe(0);
  });

  it("transcodes strings between composed components with different encodings", async () => {
    const error = await refusal(engine.call("v2/composed"));

    expect(error.code).toBe("run-error");
    expect(error.message).toContain("run returned an error: grüße 世界");
  });

  it("includes the error that a component returns", async () => {
    const error = await refusal(engine.call("v2/error"));

    expect(error.code).toBe("run-error");
    expect(error.message).toMatch(
      /^module Path module-\d+\.wasm failed: run returned an error: no greeting in config$/,
    );
  });

  it.each([
    {
      name: "contains control characters",
      guest: "v2/error-control",
      want: /error: red\\u\{1b\}\[31m forged$/,
    },
    { name: "is 10 MB long", guest: "v2/error-10mb", want: /error: x{1000}/ },
  ])(
    "reports a component's error as one bounded line when the error $name",
    async ({ guest, want }) => {
      const error = await refusal(
        engine.call(guest, { memoryBytes: 64 * MiB }),
      );

      expect(error.code).toBe("run-error");
      expect(error.message).toMatch(want);
      expect(error.message.length).toBeLessThan(10_000);
    },
  );

  it("forwards log lines with their level and key-value pairs", async () => {
    const { logger, lines } = createLogCollector();

    await engine.call("v2/log", { logger });

    expect(lines.map(({ level }) => level)).toEqual([
      "debug",
      "info",
      "warn",
      "error",
    ]);
    expect(JSON.stringify(lines[1]?.fields)).toContain("rendered");
    expect(JSON.stringify(lines[1]?.fields)).toContain('"objects":"3"');
  });

  it("runs a guest that declares fewer log levels", async () => {
    expect(messages(await engine.call("v2/log-fewer-levels"))).toEqual([]);
  });

  it.each([
    {
      name: "the standard log levels",
      guest: "v2/wrapped",
      kind: "inner",
      level: "info",
    },
    {
      name: "fewer log levels",
      guest: "v2/wrapped-fewer-levels",
      kind: "component",
      level: "error",
    },
  ])(
    "compiles a wit-component guest with $name as module kind $kind, and maps its log levels",
    async (row) => {
      const { logger, lines } = createLogCollector();

      await engine.call(row.guest, { logger });

      const compiled = engine.lines.findLast(
        ({ message }) => message === "compiled",
      );
      expect(compiled?.fields["kind"]).toBe(row.kind);
      expect(lines.map(({ level }) => level)).toEqual([row.level]);
    },
  );

  it("counts all memories of a component against one limit", async () => {
    const component = await assembleText(manyMemories(64));

    const response = await engine.call(component, { memoryBytes: 32 * MiB });

    // The limit is 512 pages: one for the main module and the rest for the other memories.
    const pages = Number.parseInt(messages(response)[0] ?? "", 16);
    expect(pages).toBeGreaterThan(64);
    expect(pages).toBeLessThanOrEqual(512);
  });
});
