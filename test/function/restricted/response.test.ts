import { fromBinary, toBinary } from "@bufbuild/protobuf";
import { StructSchema } from "@bufbuild/protobuf/wkt";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { encodeStruct } from "../../../src/function/protobuf/encode-struct.js";
import { mapEntryChunks } from "../../../src/function/protobuf/map-entry.js";
import { decodeStruct } from "../../../src/function/protobuf/struct.js";
import {
  bytesField,
  varintField,
  WireReader,
  wireType,
} from "../../../src/function/protobuf/wire.js";
import { responseField } from "../../../src/function/response/response-fields.js";
import {
  RunFunctionResponseSchema,
  Severity,
} from "../../../src/gen/run_function_pb.js";
import { responseBytes } from "../fixtures.js";
import { configMap } from "../response-policy/pipeline.js";
import { adding, useHook } from "./hook.js";

const call = useHook();
const UNKNOWN = bytesField(99, Buffer.from("unclassified"));

/** Appends {@link UNKNOWN} to a message and to every message and map entry inside it. */
function withUnknownFields(bytes, type, entryOf = null) {
  const fields = [];
  const reader = new WireReader(bytes);
  while (reader.next()) {
    const field = type?.fields.find(
      ({ number }) => number === reader.fieldNumber,
    );
    const isMap = field?.fieldKind === "map";
    const inner = entryOf
      ? reader.fieldNumber === 2 && entryOf.message
      : field?.message;
    const value = bytes.subarray(reader.valueStart, reader.valueEnd);
    fields.push(
      reader.wireType === wireType.bytes && (isMap || inner)
        ? bytesField(
            reader.fieldNumber,
            isMap
              ? withUnknownFields(value, null, field)
              : withUnknownFields(value, inner),
          )
        : bytes.subarray(reader.start, reader.end),
    );
  }
  // An unknown field in one of these entries makes the response invalid.
  const isStrict = /Requirements|MatchLabels/u.test(entryOf?.parent.name ?? "");
  return Buffer.concat(isStrict ? fields : [...fields, UNKNOWN]);
}

describe("function/restricted response", () => {
  const selector = {
    apiVersion: "v1",
    kind: "ConfigMap",
    match: { case: "matchLabels", value: { labels: { a: "b" } } },
  };
  const everyField = {
    meta: { tag: "a-tag", ttl: { seconds: 30n } },
    desired: {
      composite: { resource: { status: { list: [1, { a: null }] } }, ready: 1 },
      resources: {
        platform: configMap(),
        "hook-a": { ...configMap({ labels: { a: "b" } }), ready: 2 },
      },
    },
    results: [
      { severity: Severity.WARNING, message: "text", reason: "Why", target: 2 },
    ],
    context: { key: { a: true } },
    requirements: {
      resources: { a: selector },
      extraResources: { b: selector },
      schemas: { c: selector },
    },
    conditions: [
      { type: "A", status: 2, reason: "Why", message: "text", target: 1 },
    ],
    output: { a: [] },
  };

  it("knows every field number of RunFunctionResponse", () => {
    const numbers = Object.fromEntries(
      RunFunctionResponseSchema.fields.map(({ name, number }) => [
        name,
        number,
      ]),
    );

    expect(responseField).toEqual(numbers);
    expect(Object.keys(everyField)).toEqual(Object.keys(numbers));
  });

  it("forwards every known field, and no unknown field at any depth", async () => {
    const clean = responseBytes(everyField);

    const { bytes, response } = await call({
      request: { desired: { resources: { platform: configMap() } } },
      module: () => withUnknownFields(clean, RunFunctionResponseSchema),
    });

    expect(bytes.includes("unclassified")).toBe(false);
    expect(response).toEqual(fromBinary(RunFunctionResponseSchema, clean));
  });

  it("hides the request's unknown fields, and keeps those of a desired resource", async () => {
    const resource = Buffer.concat([
      bytesField(1, encodeStruct(configMap().resource)),
      UNKNOWN,
    ]);
    const append = Buffer.concat([
      UNKNOWN,
      bytesField(3, Buffer.concat(mapEntryChunks(2, "platform", [resource]))),
    ]);

    const { bytes, refusal, seenBytes } = await call({
      policy: null,
      request: { append },
    });

    expect(seenBytes.includes("unclassified")).toBe(false);
    expect(refusal).toBe("");
    expect(bytes.includes(resource)).toBe(true);
  });

  it("replaces unknown enum values and the module's tag", async () => {
    const { response } = await call({
      module(own) {
        own.meta = { tag: "own", ttl: { seconds: -1n } };
        own.results = [{ severity: 9, target: 9 }];
        own.conditions = [{ type: "A", status: 9, target: 9 }];
        own.desired.resources["hook-a"] = { ...configMap(), ready: 9 };
      },
    });

    const [[result], [condition]] = [response.results, response.conditions];
    expect(response.meta).toMatchObject({ tag: "a-tag", ttl: { seconds: 0n } });
    expect([
      result.severity,
      result.target,
      condition.status,
      condition.target,
    ]).toEqual([0, undefined, 0, undefined]);
    expect(response.desired.resources["hook-a"].ready).toBe(0);
  });

  it("limits results to 10 of at most 2 KiB each", async () => {
    const result = {
      severity: Severity.NORMAL,
      message: "€".repeat(5_000),
      reason: "R".repeat(5_000),
    };

    const { response } = await call({
      module: (own) => void (own.results = Array(50).fill(result)),
    });

    expect(response.results).toHaveLength(10);
    for (const { message, reason } of response.results) {
      expect(message).toMatch(/^€{600,}…$/u);
      expect(Buffer.byteLength(message + reason)).toBeLessThanOrEqual(2048);
    }
  });

  it.each([
    ["normally", varintField(1, Severity.FATAL)],
    ["with a padded varint", Uint8Array.of(0x08, 0x81, 0x00)],
  ])(
    "keeps a fatal result beyond the result limit that is encoded %s, and drops the response's desired state",
    async (_, severity) => {
      const { response } = await call({
        module(own) {
          own.results = Array(50).fill({ severity: Severity.NORMAL });
          adding({ access: configMap() })(own);
          return bytesField(
            responseField.results,
            Buffer.concat([severity, bytesField(2, Buffer.from("failed"))]),
          );
        },
      });

      expect(response.results).toHaveLength(10);
      expect(response.results.at(-1)).toMatchObject({
        severity: Severity.FATAL,
        message: "failed",
      });
      expect(response.desired).toBeUndefined();
    },
  );

  it("reports a value that is not JSON as the module's bug", async () => {
    const { refusal } = await call({
      module: (own) => void (own.context = { a: NaN }),
    });

    expect(refusal).toMatch(/^returned an invalid RunFunctionResponse: .*NaN/u);
  });

  const many = (number) =>
    Buffer.alloc(200_002, bytesField(number, new Uint8Array()));

  it.each([
    ["fields", many(15)],
    ["desired resources", bytesField(responseField.desired, many(2))],
    ["context.fields", bytesField(responseField.context, many(1))],
  ])("refuses a response with more than 100,000 %s", async (name, bytes) => {
    const { refusal } = await call({ module: () => bytes });

    expect(refusal).toContain("more than 100000");
    expect(refusal).toContain(name);
  });
});

describe("function/protobuf/encode-struct", () => {
  const rules = { subject: "a Struct", maxDepth: 100, maxValues: 100_000 };

  it("round-trips any JSON object, and matches the generated encoder's bytes", async () => {
    const key = fc.oneof(
      fc.string({ unit: "grapheme" }),
      fc.constant("k".repeat(200)),
    );
    const value = fc.oneof(
      fc.jsonValue({ stringUnit: "grapheme", maxDepth: 4 }),
      fc.constant("x".repeat(20_000)),
    );
    await fc.assert(
      fc.property(fc.dictionary(key, value), (object) => {
        const bytes = encodeStruct(object);
        const decoded = decodeStruct(
          bytes,
          [{ start: 0, end: bytes.length }],
          rules,
        );

        expect(JSON.stringify(decoded)).toBe(JSON.stringify(object));
        // The generated decoder drops the key `__proto__`.
        if (JSON.stringify(object).includes("__proto__")) return;
        expect(
          Buffer.compare(
            toBinary(StructSchema, fromBinary(StructSchema, bytes)),
            bytes,
          ),
        ).toBe(0);
      }),
    );
  });

  it("keeps the key __proto__", () => {
    const bytes = encodeStruct(JSON.parse('{"__proto__":{"a":1}}'));

    expect(
      JSON.stringify(
        decodeStruct(bytes, [{ start: 0, end: bytes.length }], rules),
      ),
    ).toBe('{"__proto__":{"a":1}}');
  });
});
