import {
  fromBinary,
  fromJson,
  type JsonObject,
  toBinary,
  toJson,
} from "@bufbuild/protobuf";
import { StructSchema } from "@bufbuild/protobuf/wkt";
import * as fc from "fast-check";
import { afterAll, beforeAll, describe, expect, it } from "vitest";

import type { ModuleLease } from "../../src/engine/index.js";
import {
  type CallOptions,
  MiB,
  refusal,
  startEngine,
  type TestEngine,
} from "../support/engine.js";
import { wrapText } from "../support/guests.js";

let engine: TestEngine;
let lease: ModuleLease;
beforeAll(async () => {
  engine = await startEngine();
  lease = await engine.load("v2/struct-json");
});
afterAll(() => engine.close());

async function call(
  op: "t" | "f" | "l",
  input: Uint8Array | string,
  options: CallOptions = {},
) {
  const request = Buffer.concat([Buffer.from(op), Buffer.from(input)]);
  const response = Buffer.from(
    await engine.run(lease, { memoryBytes: 128 * MiB, ...options, request }),
  );
  const body = response.subarray(5);
  return response[0] === 0x72 ? { ok: body } : { error: body.toString() };
}

const encode = (object: JsonObject) =>
  toBinary(StructSchema, fromJson(StructSchema, object));
const decode = (bytes: Uint8Array) =>
  toJson(StructSchema, fromBinary(StructSchema, bytes));
const hex = (text: string) => Buffer.from(text.replaceAll(" ", ""), "hex");
/** A Struct with this serialized Value under the key "a". */
const withValue = (value: string) => {
  const { length } = hex(value);
  return Buffer.from([
    0x0a,
    length + 5,
    0x0a,
    1,
    0x61,
    0x12,
    length,
    ...hex(value),
  ]);
};

// The reference library stores fields in plain objects, so it cannot hold the key __proto__.
const text = fc.oneof(
  fc.string({ unit: "binary" }),
  fc.string({ minLength: 100, maxLength: 300 }),
);
const key = text.filter((name) => name !== "__proto__");
const { object: objects } = fc.letrec<{ value: unknown; object: JsonObject }>(
  (tie) => ({
    value: fc.oneof(
      { depthSize: "small", maxDepth: 6 },
      fc.constant(null),
      fc.boolean(),
      fc.integer(),
      fc.double({ noNaN: true, noDefaultInfinity: true }),
      text,
      fc.array(tie("value"), { maxLength: 5 }),
      tie("object"),
    ),
    object: fc.dictionary(key, tie("value"), {
      maxKeys: 5,
      noNullPrototype: true,
    }),
  }),
);

describe("struct-to-json", () => {
  it("agrees with the reference library", async () => {
    await fc.assert(
      fc.property(objects, async (object) => {
        const { ok } = await call("t", encode(object));

        expect(JSON.parse(String(ok))).toEqual(object);
      }),
    );
  });

  it("accepts a corrupted message only if the reference library reads the same value", async () => {
    const edits = fc.array(fc.tuple(fc.nat(), fc.nat(255)), {
      minLength: 1,
      maxLength: 3,
    });
    await fc.assert(
      fc.property(objects, edits, async (object, changes) => {
        const bytes = encode({ object });
        for (const [at, byte] of changes) bytes[at % bytes.length] = byte;

        const { error, ok } = await call("t", bytes);

        if (ok) expect(JSON.parse(String(ok))).toEqual(decode(bytes));
        else expect(error).toMatch(/expected|truncated/);
      }),
    );
  });

  it.each([
    { name: "no fields", bytes: hex(""), want: "{}" },
    {
      name: "a value encoded before its key",
      bytes: hex("0a07 12022001 0a0161"),
      want: '{"a":true}',
    },
    {
      name: "an omitted empty key",
      bytes: hex("0a04 12020800"),
      want: '{"":null}',
    },
    { name: "negative zero", bytes: encode({ a: -0 }), want: '{"a":-0}' },
    { name: "an integer", bytes: encode({ a: 3 }), want: '{"a":3}' },
  ])("converts a Struct with $name", async ({ bytes, want }) => {
    expect(String((await call("t", bytes)).ok)).toBe(want);
  });

  it.each([
    {
      bytes: withValue("320b 0a09 11000000000000f87f"),
      want: "a[0]: expected a finite number, got NaN",
    },
    {
      bytes: withValue("11000000000000f07f"),
      want: "a: expected a finite number, got inf",
    },
    {
      bytes: withValue(""),
      want: "a: expected a value, got one without a kind",
    },
    { bytes: withValue("1a01ff"), want: "a: expected a string in UTF-8" },
    {
      bytes: withValue("2001 3801"),
      want: "unknown or repeated field (tag 0x38)",
    },
    {
      bytes: withValue("2001 2000"),
      want: "unknown or repeated field (tag 0x20)",
    },
    { bytes: hex("1001"), want: "unknown or repeated field (tag 0x10)" },
    { bytes: hex("0a05 0a"), want: "the message is truncated" },
    {
      bytes: Buffer.alloc(4 * MiB + 1),
      want: "expected at most 4194304 bytes of protobuf",
    },
    {
      bytes: encode({ a: "\0".repeat(2 * MiB) }),
      want: "a: expected at most 8388608 bytes of JSON",
    },
  ])(
    "refuses invalid protobuf with the error $want",
    async ({ bytes, want }) => {
      expect((await call("t", bytes)).error).toContain(want);
    },
  );
});

describe("struct-from-json", () => {
  it("agrees with the reference library", async () => {
    await fc.assert(
      fc.property(objects, async (object) => {
        const json = JSON.stringify(object);

        const { ok } = await call("f", json);

        expect(ok).toEqual(Buffer.from(encode(JSON.parse(json))));
      }),
    );
  });

  it("accepts corrupted JSON only if JSON.parse reads the same value", async () => {
    const edit = fc.tuple(
      fc.nat(),
      fc.nat(2),
      fc.constantFrom(...'{}[]",:\\-.e0u ', ""),
    );
    await fc.assert(
      fc.property(objects, edit, async (object, [position, removed, added]) => {
        const characters = [...JSON.stringify({ object })];
        characters.splice(position % characters.length, removed, added);
        const json = characters.join("");

        const { error, ok } = await call("f", json);

        if (ok) expect(decode(ok)).toEqual(JSON.parse(json));
        else expect(error).not.toBe("");
      }),
    );
  });

  it.each([
    { name: "a top-level array", json: "[]", want: "expected a JSON object" },
    {
      name: "a lone surrogate",
      json: '{"a":{"b":[1,"\\ud800"]}}',
      want: "a.b[1]: ",
    },
    {
      name: "an out-of-range number",
      json: '{"a":1e999}',
      want: "a: number out of range",
    },
    { name: "trailing characters", json: "{} {}", want: "trailing characters" },
    {
      name: "more than 4 MiB of protobuf output",
      json: `{"a":[${"0,".repeat(MiB)}0]}`,
      want: "expected at most 4194304 bytes of protobuf",
    },
    {
      name: "more than 8 MiB of text",
      json: `{}${" ".repeat(8 * MiB)}`,
      want: "expected at most 8388608 bytes of JSON",
    },
  ])("refuses JSON with $name", async ({ json, want }) => {
    expect((await call("f", json)).error).toContain(want);
  });
});

describe("limits of the Struct conversions", () => {
  const nested = (levels: number) =>
    `${'{"a":'.repeat(levels)}1${"}".repeat(levels)}`;

  it("converts 120 levels of nesting and refuses 121, in both directions", async () => {
    const { ok } = await call("f", nested(120));
    const length = (size: number) => [(size & 0x7f) | 0x80, size >> 7];
    const field = (tag: number, bytes: number[]) => [
      tag,
      ...length(bytes.length),
      ...bytes,
    ];
    const deeper = Buffer.from(field(0x0a, field(0x12, field(0x2a, [...ok]))));

    expect(String((await call("t", ok)).ok)).toBe(nested(120));
    expect((await call("t", deeper)).error).toContain("at most 120 levels");
    expect((await call("f", nested(121))).error).toContain(
      "at most 120 levels",
    );
    expect((await call("f", nested(500_000))).error).toContain(
      "at most 120 levels",
    );
  });

  it("counts conversion time against limits.timeout", async () => {
    const message = encode({
      a: Array.from({ length: 20_000 }, (_, i) => i / 3),
    });

    const error = await refusal(call("l", message, { timeoutMs: 100 }));

    expect(error.code).toBe("run-timeout");
  });

  it("counts the conversion result against limits.memory", async () => {
    // The guest's memory holds the message and the JSON (7 MiB). The host's copy of the JSON does not fit.
    const message = encode({ a: "\0".repeat(MiB) });

    const error = await refusal(call("t", message, { memoryBytes: 8 * MiB }));

    expect(error.code).toBe("run-memory");
    expect(await call("t", message, { memoryBytes: 24 * MiB })).toHaveProperty(
      "ok",
    );
  });

  it("refuses a component that imports struct-to-json with the wrong signature", async () => {
    const wasm = await wrapText(
      `(module (import "$root" "struct-to-json" (func (param i32))) (memory (export "memory") 1)
        (func (export "cabi_realloc") (param i32 i32 i32 i32) (result i32) (i32.const 0))
        (func (export "run") (param i32 i32) (result i32) (i32.const 0)))`,
      `package test:guest; world guest { import struct-to-json: func(message: u32);
        export run: func(request: list<u8>) -> result<list<u8>, string>; }`,
    );

    const error = await refusal(engine.load(wasm));

    expect(error).toMatchObject({
      code: "module-invalid",
      message: expect.stringContaining("struct-to-json"),
    });
  });
});
