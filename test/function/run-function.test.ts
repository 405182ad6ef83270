import { fromBinary } from "@bufbuild/protobuf";
import { describe, expect, it } from "vitest";

import { AdmissionError } from "../../src/admission/index.js";
import { EngineError } from "../../src/engine/index.js";
import type { CallOutcome } from "../../src/function/run-function.js";
import { bytesField } from "../../src/function/protobuf/wire.js";
import { RunFunctionResponseSchema } from "../../src/gen/run_function_pb.js";
import { LoaderError } from "../../src/loader/index.js";
import { createRequestScope } from "../../src/common/request-scope.js";
import {
  concat,
  deepStruct,
  fakeEngine,
  fakeLoader,
  greeterInput,
  openScope,
  pipelineAround,
  recordingLogger,
  requestBytes,
  responseBytes,
  testAdmission,
  withoutDebug,
} from "./fixtures.js";

const okResponse = responseBytes({ meta: { tag: "own" } });
const okEngine = () => fakeEngine(() => Promise.resolve(okResponse));

function decode(outcome: CallOutcome) {
  if (outcome.kind !== "response") throw new Error(`got ${outcome.kind}`);
  return fromBinary(RunFunctionResponseSchema, outcome.bytes);
}

describe("function/run-function", () => {
  it("forwards the request and response bytes unchanged", async () => {
    const engine = okEngine();
    const bytes = requestBytes();

    const outcome = await pipelineAround(engine)(bytes, openScope());

    expect(engine.runs[0]?.bytes).toBe(bytes);
    expect(outcome).toEqual({ kind: "response", bytes: okResponse });
    expect(engine.released()).toBe(1);
  });

  it("adds the tag and --ttl to a response without meta", async () => {
    const engine = fakeEngine(() => Promise.resolve(new Uint8Array()));

    const response = decode(
      await pipelineAround(engine)(requestBytes(), openScope()),
    );

    expect(response.meta).toMatchObject({
      tag: "a-tag",
      ttl: { seconds: 60n, nanos: 500_000_000 },
    });
  });

  it("passes the Input to admission with an empty config", async () => {
    const seen: unknown[] = [];
    const admission = testAdmission();
    const run = pipelineAround(okEngine(), {
      admission: {
        ...admission,
        readInput(input) {
          seen.push(JSON.parse(JSON.stringify(input)));
          return admission.readInput(input);
        },
      },
    });
    const input = { ...greeterInput, config: { greeting: "hi" } };

    const outcome = await run(requestBytes({ input }), openScope());

    expect(seen).toEqual([{ ...greeterInput, config: {} }]);
    expect(outcome.kind).toBe("response");
  });

  it("logs the duration of a refusal in integer milliseconds", async () => {
    const { logger, lines } = recordingLogger();
    let nowMs = 0.25;
    const clock = { nowMs: () => 0, monotonicMs: () => (nowMs += 10.6) };
    const input = { ...greeterInput, config: "hi" };

    await pipelineAround(okEngine(), { logger, clock })(
      requestBytes({ input }),
      openScope(),
    );

    expect(withoutDebug(lines)).toMatchObject([
      { message: "request refused", fields: { elapsedMs: 11 } },
    ]);
  });

  it("refuses a config that is not an object", async () => {
    const input = { ...greeterInput, config: "hi" };
    const run = pipelineAround(okEngine());

    const response = decode(await run(requestBytes({ input }), openScope()));

    expect(response.results[0]?.message).toMatch(/^config: expected .* got /);
  });

  it("forwards config and state that are too deeply nested to decode", async () => {
    const engine = okEngine();
    const deep = deepStruct(100_000);
    const config = bytesField(
      1,
      concat(
        bytesField(1, new TextEncoder().encode("config")),
        bytesField(2, bytesField(5, deep)),
      ),
    );
    const bytes = concat(
      requestBytes(),
      bytesField(4, config),
      bytesField(2, bytesField(1, bytesField(1, deep))),
      new Uint8Array(10_500).fill(0x0b),
      new Uint8Array(10_500).fill(0x0c),
    );
    const run = pipelineAround(engine);

    const outcome = await run(bytes, openScope());

    expect(outcome).toEqual({ kind: "response", bytes: okResponse });
    expect(engine.runs[0]?.bytes).toBe(bytes);
  });

  it("removes ungranted credentials from the request", async () => {
    const engine = okEngine();
    const credentials = bytesField(7, new TextEncoder().encode("hunter2"));

    await pipelineAround(engine)(
      concat(requestBytes(), credentials),
      openScope(),
    );

    expect(engine.runs[0]?.bytes).toEqual(Buffer.from(requestBytes()));
  });

  it("gives a step's runs the same key when it sets limits.concurrency", async () => {
    const engine = okEngine();
    const limits = (concurrency: number) => ({
      ...greeterInput,
      limits: { concurrency },
    });
    const run = pipelineAround(engine);

    for (const input of [greeterInput, limits(1), limits(1), limits(2)]) {
      await run(requestBytes({ input }), openScope());
    }

    const [unbound, first, again, other] = engine.runs.map((r) => r.stepKey);
    expect(unbound).toBe("");
    expect(first).toBe(again);
    expect(new Set([unbound, first, other]).size).toBe(3);
  });

  it("logs a deprecated apiVersion once for each request", async () => {
    const { logger, lines } = recordingLogger();
    const input = {
      ...greeterInput,
      apiVersion: "wasm.fn.crossplane.io/v1beta1",
    };
    const run = pipelineAround(okEngine(), { logger });

    await run(requestBytes({ meta: { tag: "t" }, input }), openScope());
    await run(requestBytes({ meta: { tag: "u" }, input }), openScope());

    const line = (tag: string) => ({
      level: "info",
      message: "deprecated Input apiVersion",
      fields: { tag, apiVersion: "wasm.fn.crossplane.io/v1beta1" },
    });
    expect(withoutDebug(lines)).toMatchObject([line("t"), line("u")]);
  });

  const seconds60 = { seconds: 60n, nanos: 500_000_000 };
  const none = { seconds: 0n, nanos: 0 };

  it.each([
    {
      name: "a missing Input",
      bytes: requestBytes({ meta: { tag: "a-tag" } }),
      overrides: {},
      message: "step has no input",
      ttl: seconds60,
    },
    {
      name: "a refused Input",
      overrides: {
        admission: {
          ...testAdmission(),
          readInput: () => {
            throw new AdmissionError("field-unknown", "unknown field modul");
          },
        },
      },
      message: "unknown field modul",
      ttl: seconds60,
    },
    {
      name: "a missing module",
      overrides: {
        loader: {
          ...fakeLoader(),
          resolve: () =>
            Promise.reject(new LoaderError("module-not-found", "no such file")),
        },
      },
      message: "no such file",
      ttl: none,
    },
    {
      name: "an internal error",
      overrides: {
        loader: {
          ...fakeLoader(),
          resolve: () => Promise.reject(new TypeError("secret is undefined")),
        },
      },
      message: "internal error",
      ttl: none,
    },
  ])(
    "returns a fatal result for $name",
    async ({ bytes, overrides, message, ttl }) => {
      const run = pipelineAround(okEngine(), overrides);

      const response = decode(await run(bytes ?? requestBytes(), openScope()));

      expect(response.results[0]?.message).toContain(message);
      expect(response.meta).toMatchObject({ tag: "a-tag", ttl });
    },
  );

  it.each([
    {
      name: "adds the module to an engine error that does not name it",
      thrown: new EngineError("slot-wait", "waiting for a run slot: gone"),
      message: "module Path greeter.wasm: waiting for a run slot: gone",
      ttl: none,
    },
    {
      name: "keeps an engine error that already names the module",
      thrown: new EngineError(
        "module-invalid",
        "module Path greeter.wasm is invalid",
      ),
      message: "module Path greeter.wasm is invalid",
      ttl: seconds60,
    },
  ])("$name", async ({ thrown, message, ttl }) => {
    const engine = fakeEngine(() => Promise.reject(thrown));

    const response = decode(
      await pipelineAround(engine)(requestBytes(), openScope()),
    );

    expect(response.results[0]?.message).toBe(message);
    expect(response.meta).toMatchObject({ ttl });
    expect(engine.released()).toBe(1);
  });

  it("logs an error's detail and omits it from the result", async () => {
    const { logger, lines } = recordingLogger();
    const engine = fakeEngine(() =>
      Promise.reject(
        new EngineError("run-trap", "it trapped", { detail: "backtrace" }),
      ),
    );

    const outcome = await pipelineAround(engine, { logger })(
      requestBytes(),
      openScope(),
    );

    expect(decode(outcome).results[0]?.message).not.toContain("backtrace");
    expect(withoutDebug(lines)).toMatchObject([
      {
        level: "warn",
        fields: { code: "run-trap", detail: "backtrace", tag: "a-tag" },
      },
    ]);
  });

  it("returns a long tag in full, and logs only its first 128 characters", async () => {
    const { logger, lines } = recordingLogger();
    const tag = "t".repeat(10_000);
    const engine = fakeEngine((request) => {
      request.logger.info({}, "from the guest");
      return Promise.resolve(new Uint8Array());
    });

    const bytes = requestBytes({ meta: { tag }, input: greeterInput });
    const outcome = await pipelineAround(engine, { logger })(
      bytes,
      openScope(),
    );

    expect(decode(outcome).meta?.tag).toBe(tag);
    expect(lines[0]?.fields["tag"]).toBe(`${"t".repeat(128)}…`);
  });

  it("keeps the caller's desired state and context when the run fails", async () => {
    const engine = fakeEngine(() =>
      Promise.reject(new EngineError("run-trap", "it trapped")),
    );
    const bytes = requestBytes({
      input: greeterInput,
      desired: { resources: { kept: { ready: 1 } } },
      context: { key: "value" },
    });

    const response = decode(await pipelineAround(engine)(bytes, openScope()));

    expect(response.desired?.resources["kept"]?.ready).toBe(1);
    expect(response.context).toEqual({ key: "value" });
  });

  it("returns a fatal result for an oversized or malformed module response", async () => {
    for (const { bytes, want } of [
      {
        bytes: bytesField(1023, new Uint8Array(5_000_000)),
        want: "module Path greeter.wasm returned 50000",
      },
      {
        bytes: new TextEncoder().encode("<html>"),
        want: "module Path greeter.wasm returned an invalid RunFunctionResponse",
      },
    ]) {
      const engine = fakeEngine(() => Promise.resolve(bytes));

      const response = decode(
        await pipelineAround(engine)(requestBytes(), openScope()),
      );

      expect(response.results[0]?.message).toContain(want);
      expect(engine.released()).toBe(1);
    }
  });

  it.each([
    {
      name: "a request that is not protobuf",
      bytes: new TextEncoder().encode("<html>"),
    },
    {
      name: "an Input that is not a valid Struct",
      bytes: bytesField(4, Uint8Array.of(0xff)),
    },
  ])(
    "reports $name as malformed without running the module",
    async ({ bytes }) => {
      const engine = okEngine();

      const outcome = await pipelineAround(engine)(bytes, openScope());

      expect(outcome).toMatchObject({
        kind: "malformed",
        message: expect.stringContaining("not a protobuf message") as string,
      });
      expect(engine.runs).toEqual([]);
    },
  );

  it("returns no response after the caller cancels", async () => {
    const scope = createRequestScope({ deadlineAtMs: Infinity });
    const engine = fakeEngine(() => {
      scope.cancel();
      return Promise.reject(new EngineError("run-cancelled", "cancelled"));
    });

    const outcome = await pipelineAround(engine)(requestBytes(), scope);

    expect(outcome).toEqual({ kind: "cancelled" });
    expect(engine.released()).toBe(1);
  });

  it("reports the timeout of baseline code when optimized code does not arrive", async () => {
    const engine = fakeEngine(async ({ onRetryableLimit }) => {
      onRetryableLimit();
      throw new EngineError("run-timeout", "too slow");
    });
    const load = async (module) => ({
      ...(await engine.load(module)),
      loadOptimized: async () => null,
    });
    const run = pipelineAround({ ...engine, load });

    const { results } = decode(await run(requestBytes(), openScope()));

    expect(results[0].message).toContain("too slow");
  });
});
