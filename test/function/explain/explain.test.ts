import type { JsonValue } from "@bufbuild/protobuf";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import { createExplainLog } from "../../../src/function/index.js";
import { recordingLogger } from "../../support/output/recorded-log.js";
import {
  fakeEngine,
  greeterInput,
  openScope,
  pipelineAround,
  requestBytes,
} from "../fixtures.js";

const KEY = "wasm.fn.crossplane.io/explain";

describe("function/explain", () => {
  beforeEach(() => void vi.useFakeTimers({ toFake: ["setTimeout"] }));
  afterEach(() => void vi.useRealTimers());

  function serve() {
    const { logger, lines } = recordingLogger();
    const engine = fakeEngine(() => Promise.resolve(new Uint8Array()));
    const run = pipelineAround(engine, { explainer: createExplainLog(logger) });
    const call = ({
      name = "a",
      annotations = { [KEY]: "true" } as JsonValue,
      spec = {},
      input = {},
    } = {}) =>
      run(
        requestBytes({
          observed: {
            composite: {
              resource: { kind: "X", metadata: { name, annotations }, spec },
            },
          },
          input: { ...greeterInput, ...input },
        }),
        openScope(),
      );
    return { call, engine, lines };
  }

  it.each([
    {
      name: "logs an explanation for the explain annotation",
      request: {},
      want: 1,
    },
    {
      name: "logs an explanation for the explain annotation in a large request",
      request: { spec: { a: "x".repeat(1e5) } },
      want: 1,
    },
    {
      name: "logs no explanation when the annotation is false",
      request: { annotations: { [KEY]: "false" } },
      want: 0,
    },
    {
      name: "logs no explanation when the annotation is too long to read",
      request: { annotations: { [KEY]: "x".repeat(1e5) } },
      want: 0,
    },
    {
      name: "logs no explanation when the annotation's key is in another field",
      request: { annotations: {}, spec: { [KEY]: "true" } },
      want: 0,
    },
  ])("$name, and runs the module normally", async ({ request, want }) => {
    const { call, engine, lines } = serve();

    await call(request);

    expect(lines).toHaveLength(want);
    expect(engine.runs.map(({ replay }) => replay)).toEqual([undefined]);
  });

  it("explains a refused request", async () => {
    const { call, lines } = serve();

    await call({ input: { modul: {} } });

    expect(lines).toMatchObject([
      {
        message: "request explained",
        fields: {
          xr: "X/a",
          outcome: "refused",
          code: "field-unknown",
          source: null,
        },
      },
    ]);
  });

  it("logs one explanation per second, and queues the other steps of the same XR", async () => {
    const { call, lines } = serve();
    const logged = () =>
      lines.map(({ fields }) => [fields["xr"], fields["source"]].join(" "));

    for (const name of ["a", "a", "b"]) await call({ name });
    await call({ input: { module: { type: "Path", path: "next.wasm" } } });
    vi.advanceTimersByTime(999);
    expect(logged()).toEqual(["X/a Path greeter.wasm"]);

    vi.advanceTimersByTime(1_000);
    await call({ name: "b" });
    vi.advanceTimersByTime(100);
    await call({ name: "c" });
    expect(logged().slice(1)).toEqual([
      "X/a Path next.wasm",
      "X/c Path greeter.wasm",
    ]);
  });
});
