import { fromBinary, type JsonObject } from "@bufbuild/protobuf";
import { describe, expect, it } from "vitest";

import {
  RunFunctionRequestSchema,
  RunFunctionResponseSchema,
} from "../../../src/gen/run_function_pb.js";
import { scanRequest } from "../../../src/function/request/request.js";
import { bytesField } from "../../../src/function/protobuf/wire.js";
import {
  concat,
  deepStruct,
  fakeEngine,
  fakeLoader,
  greeterInput,
  openScope,
  pipelineAround,
  requestBytes,
  responseBytes,
} from "../fixtures.js";

const input = { ...greeterInput, configFrom: "spec.addOnConfig" };
const SCHEMA =
  "{abi: 1, config: {schema: {type: object, properties: {greeting: {type: string}}}}}";

function requestOf(
  spec: JsonObject,
  more: Parameters<typeof requestBytes>[0] = {},
) {
  const resource = { apiVersion: "example.org/v1", kind: "XThing", spec };
  return requestBytes({
    meta: { tag: "a-tag" },
    input,
    observed: { composite: { resource } },
    desired: { resources: { a: { resource: { kind: "A" } } } },
    context: { key: [1, null] },
    ...more,
  });
}

function observedBytes(spec: JsonObject) {
  return requestBytes({ observed: { composite: { resource: { spec } } } });
}

function setUp(manifest: string | null = null) {
  const engine = fakeEngine(() => Promise.resolve(responseBytes({ meta: {} })));
  const run = pipelineAround(engine, {
    loader: fakeLoader(
      manifest === null
        ? null
        : {
            form: "file",
            bytes: Buffer.from(manifest),
            digest: `sha256:${"1".repeat(64)}`,
          },
    ),
  });
  return {
    engine,
    /** Returns the result messages of the response; "" if the module ran. */
    async refusal(bytes: Uint8Array): Promise<string> {
      const outcome = await run(bytes, openScope());
      if (outcome.kind !== "response") throw new Error(`got ${outcome.kind}`);
      const { results } = fromBinary(RunFunctionResponseSchema, outcome.bytes);
      return results.map(({ message }) => message).join("\n");
    },
    /** The last request that the module received. */
    forwardedRequest: () =>
      fromBinary(
        RunFunctionRequestSchema,
        engine.runs.at(-1)?.bytes ?? new Uint8Array(),
      ),
  };
}

describe("function/config", () => {
  it("passes the XR's configFrom value to the module as input.config", async () => {
    const { refusal, forwardedRequest } = setUp();
    const addOnConfig = { greeting: "hi", list: [1.5, null, { deep: true }] };
    const bytes = requestOf({ addOnConfig, other: {} });

    expect(await refusal(bytes)).toBe("");

    const sent = fromBinary(RunFunctionRequestSchema, bytes);
    expect(forwardedRequest()).toEqual({
      ...sent,
      input: { ...input, config: addOnConfig },
    });
  });

  it("leaves every byte outside the Input unchanged", async () => {
    const { engine, refusal, forwardedRequest } = setUp();
    const unknown = bytesField(99, Buffer.from("later"));
    const before = concat(requestBytes({ meta: { tag: "a-tag" } }), unknown);
    const after = concat(unknown, observedBytes({ addOnConfig: { a: 1 } }));

    expect(await refusal(concat(before, requestBytes({ input }), after))).toBe(
      "",
    );

    const got = engine.runs[0]?.bytes ?? new Uint8Array();
    expect(got.slice(0, before.length)).toEqual(Buffer.from(before));
    expect(got.slice(-after.length)).toEqual(Buffer.from(after));
    // The request has a single `input` field, because some decoders do not merge two.
    expect(scanRequest(got).input).toHaveLength(1);
    expect(forwardedRequest().input).toEqual({ ...input, config: { a: 1 } });
  });

  it("injects the config into an Input that is split across several fields", async () => {
    const { refusal, forwardedRequest } = setUp();
    const { configFrom, ...rest } = input;
    const bytes = concat(
      requestOf({ addOnConfig: { a: 1 } }, { input: { configFrom } }),
      requestBytes({ input: rest }),
    );

    expect(await refusal(bytes)).toBe("");
    expect(forwardedRequest().input).toEqual({ ...input, config: { a: 1 } });
  });

  it("does not forward withheld credentials when it injects the config", async () => {
    const { engine, refusal, forwardedRequest } = setUp();
    const data = { token: Buffer.from("hunter2") };
    const source = { case: "credentialData", value: { data } } as const;
    const hook = { ...input, module: { type: "Path", from: "spec.hook" } };
    const bytes = requestOf(
      { addOnConfig: { a: 1 }, hook: "greeter.wasm" },
      { input: hook, credentials: { db: { source } } },
    );

    expect(await refusal(bytes)).toBe("");

    expect(forwardedRequest().input).toEqual({ ...hook, config: { a: 1 } });
    expect(Buffer.from(engine.runs[0]?.bytes ?? []).includes("hunter2")).toBe(
      false,
    );
  });

  it("replaces a null config in the Input", async () => {
    const { refusal, forwardedRequest } = setUp();
    const bytes = requestOf(
      { addOnConfig: { a: 1 } },
      { input: { ...input, config: null } },
    );

    expect(await refusal(bytes)).toBe("");
    expect(forwardedRequest().input).toEqual({ ...input, config: { a: 1 } });
  });

  it("forwards a config that is too deep to decode if the module has no schema", async () => {
    const { engine, refusal } = setUp();
    const spec = bytesField(5, deepStruct(10_000));
    const entry = (key: string, value: Uint8Array) =>
      bytesField(
        1,
        concat(bytesField(1, Buffer.from(key)), bytesField(2, value)),
      );
    const config = bytesField(5, entry("addOnConfig", spec));
    const resource = bytesField(1, entry("spec", config));
    const observed = bytesField(2, bytesField(1, resource));

    expect(await refusal(concat(requestBytes({ input }), observed))).toBe("");
    expect(engine.runs).toHaveLength(1);
  });

  it("validates each XR's config against the module's schema, although they share an Input", async () => {
    const { engine, refusal } = setUp(SCHEMA);
    const refusalFor = (greeting: string | number) =>
      refusal(requestOf({ addOnConfig: { greeting } }));
    const refused = "/greeting: got number, want string";

    expect(await refusalFor("hi")).toBe("");
    expect(await refusalFor(7)).toContain(refused);
    expect(await refusalFor("hello")).toBe("");
    expect(await refusalFor(7)).toContain(refused);
    expect(engine.runs).toHaveLength(2);
  });

  const UNREADABLE =
    "configFrom: cannot read spec.addOnConfig from the composite resource:";
  const ADVICE = "set it, or give it a default in the XRD";
  it.each([
    {
      name: "a missing field",
      spec: { other: 1 },
      want: `${UNREADABLE} addOnConfig: no such field: ${ADVICE}`,
    },
    {
      name: "null",
      spec: { addOnConfig: null },
      want: `${UNREADABLE} addOnConfig: is null: ${ADVICE}`,
    },
    ...[
      { addOnConfig: "hunter2", got: "a string" },
      { addOnConfig: ["hunter2"], got: "a list" },
      { addOnConfig: 7, got: "a number" },
      { addOnConfig: false, got: "a boolean" },
    ].map(({ addOnConfig, got }) => ({
      name: got,
      spec: { addOnConfig },
      want: `configFrom: spec.addOnConfig of the composite resource is not an object: got ${got}`,
    })),
  ])("refuses $name as the configFrom value", async ({ spec, want }) => {
    const { engine, refusal } = setUp();

    expect(await refusal(requestOf(spec))).toBe(want);
    expect(engine.runs).toEqual([]);
  });

  it("refuses configFrom in an Operation", async () => {
    expect(await setUp().refusal(requestBytes({ input }))).toBe(
      `${UNREADABLE} an Operation has no XR; use config`,
    );
  });

  it("does not require the configFrom value when the XR selects no module", async () => {
    const { engine, refusal } = setUp();
    const module = { type: "Path", from: "spec.module", allowEmpty: true };

    expect(await refusal(requestOf({}, { input: { ...input, module } }))).toBe(
      "",
    );
    expect(engine.runs).toEqual([]);
  });
});
