import {
  create,
  fromBinary,
  type JsonObject,
  toBinary,
} from "@bufbuild/protobuf";
import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
import * as fc from "fast-check";
import { afterAll, beforeAll, describe, expect, it } from "vitest";

import { realisticStates } from "../../bench/realistic-state.js";
import { runFunctionRequest } from "../../bench/request.js";
import { shuffleMaps } from "../../bench/shuffle-maps.js";
import { bytesField } from "../../src/function/protobuf/wire.js";
import { RunFunctionRequestSchema } from "../../src/gen/run_function_pb.js";
import { startEngine, type TestEngine } from "../support/engine.js";
import { deepStruct } from "../function/fixtures.js";

let engine: TestEngine;
beforeAll(async () => {
  engine = await startEngine();
});
afterAll(() => engine.close());

const hash = (bytes: Uint8Array, context = "") =>
  engine.engine.hashRequest(bytes, context);
const keyOf = async (bytes: Uint8Array, context = "") =>
  (await hash(bytes, context))?.key ?? null;
const encode = (init) =>
  toBinary(RunFunctionRequestSchema, create(RunFunctionRequestSchema, init));
const field = (number: number, ...parts: (Uint8Array | string)[]) =>
  bytesField(number, Buffer.concat(parts.map((part) => Buffer.from(part))));
const entry = (key: string, text: string) =>
  field(1, field(1, key), field(2, field(3, text)));

/** Few distinct values, so that different requests are often nearly equal. */
const name = fc.constantFrom("", "a", "b", "ab", "é", "\n\u0001a");
const mapOf = <T>(value: fc.Arbitrary<T>) =>
  fc.dictionary(name, value, { maxKeys: 3, noNullPrototype: true });
const { struct } = fc.letrec<{ struct: JsonObject; value: unknown }>((tie) => ({
  struct: mapOf(tie("value")) as fc.Arbitrary<JsonObject>,
  value: fc.oneof(
    { maxDepth: 3 },
    fc.constantFrom(null, 0, 1, true, false, "", "a", "1"),
    tie("struct"),
    fc.array(tie("value"), { maxLength: 3 }),
  ),
}));
const data = mapOf(fc.uint8Array({ maxLength: 2 }));
const resource = fc.record({
  resource: struct,
  connectionDetails: data,
  ready: fc.constantFrom(0, 1, 2),
});
const state = fc.record({ composite: resource, resources: mapOf(resource) });
const resources = mapOf(
  fc.record({ items: fc.array(resource, { maxLength: 2 }) }),
);
const request = fc
  .record({
    meta: fc.record({ tag: name, capabilities: fc.subarray([1, 2, 3]) }),
    observed: state,
    desired: state,
    input: struct,
    context: struct,
    extraResources: resources,
    requiredResources: resources,
    requiredSchemas: mapOf(fc.record({ openapiV3: struct })),
    credentials: mapOf(
      data.map((data) => ({
        source: { case: "credentialData", value: { data } },
      })),
    ),
  })
  .map(encode);
const random = fc
  .iterator(fc.noBias(fc.nat(999)), { minLength: Infinity })
  .map((numbers) => () => (numbers.next().value as number) / 1000);

function withoutTag(bytes: Uint8Array) {
  const message = fromBinary(RunFunctionRequestSchema, bytes);
  if (message.meta) message.meta.tag = "";
  return message;
}

describe("request hash: properties", () => {
  it("does not depend on the order of map entries or on meta.tag", async () => {
    await fc.assert(
      fc.property(request, random, name, async (bytes, next, tag) => {
        const message = withoutTag(bytes);
        const retagged = encode({ ...message, meta: { ...message.meta, tag } });

        expect(await hash(bytes)).not.toBeNull();
        expect(await hash(shuffleMaps(retagged, next))).toEqual(
          await hash(bytes),
        );
      }),
    );
  });

  it("changes when any byte outside meta.tag changes", async () => {
    const edit = fc.tuple(
      fc.noBias(fc.nat()),
      fc.integer({ min: 1, max: 255 }),
    );
    const edits = fc.array(edit, { minLength: 20, maxLength: 20 });
    await fc.assert(
      fc.property(request, edits, async (bytes, edits) => {
        const key = await keyOf(bytes);
        for (const [position, mask] of edits) {
          const edited = Uint8Array.from(bytes);
          edited[position % bytes.length] ^= mask;
          if ((await keyOf(edited)) !== key) continue;
          // `meta` is the request's first field, and `tag` is the first field of `meta`.
          expect(position % bytes.length).toBeLessThan(4 + bytes[3]);
          expect(position % bytes.length).toBeGreaterThanOrEqual(4);
        }
      }),
    );
  });

  it("is equal only for equal objects", async () => {
    const many = fc.array(struct, { minLength: 30, maxLength: 30 });
    await fc.assert(
      fc.property(many, async (objects) => {
        const seen = new Map<string | null, JsonObject>();
        for (const context of objects) {
          const key = await keyOf(encode({ context }));
          expect(seen.get(key) ?? context).toEqual(context);
          seen.set(key, context);
        }
      }),
    );
  });

  it("returns a key or null for arbitrary bytes", async () => {
    const byte = fc.constantFrom(0, 1, 2, 3, 4, 10, 11, 12, 18, 42, 50, 128);
    await fc.assert(
      fc.property(fc.array(byte, { maxLength: 40 }), async (bytes) => {
        const key = await keyOf(field(5, Uint8Array.from(bytes)));
        expect(key === null || key.length === 32).toBe(true);
      }),
    );
  });
});

describe("request hash", () => {
  const unknown = (value: number) =>
    new BinaryWriter().tag(99, WireType.Varint).int32(value).finish();

  it.each<[string, (unknown: Uint8Array) => Uint8Array]>([
    ["the request", (bytes) => bytes],
    ["meta", (bytes) => field(1, bytes)],
    ["a State", (bytes) => field(2, bytes)],
    ["a map entry", (bytes) => field(5, field(1, field(1, "a"), bytes))],
    ["a Value", (bytes) => field(5, field(1, field(2, bytes)))],
  ])("the hash covers an unknown field of %s", async (_, wrap) => {
    const variants = [new Uint8Array(), unknown(1), unknown(2)].map(wrap);

    const keys = await Promise.all(variants.map((bytes) => keyOf(bytes)));

    expect(keys).not.toContain(null);
    expect(new Set(keys).size).toBe(3);
  });

  it.each([
    [
      "list order",
      encode({ context: { a: [1, 2] } }),
      encode({ context: { a: [2, 1] } }),
    ],
    [
      "whether a state is observed or desired",
      field(2, field(1)),
      field(3, field(1)),
    ],
    [
      "whether a field is inside or after meta",
      field(1, unknown(1)),
      Buffer.concat([field(1), unknown(1)]),
    ],
    [
      "the boundary between a key and its value",
      field(5, entry("ab", "c")),
      field(5, entry("a", "bc")),
    ],
  ])(
    "hashes differ for requests that differ only in %s",
    async (_, one, other) => {
      expect(await keyOf(one)).not.toBe(await keyOf(other));
    },
  );

  it("includes the caller's context", async () => {
    expect(await keyOf(field(2), "a")).not.toBe(await keyOf(field(2), "b"));
  });

  it.each([
    [
      "a map with a duplicate key",
      field(5, entry("a", "1"), entry("b", ""), entry("a", "2")),
    ],
    [
      "a map with duplicate keys (one omitted, one empty)",
      field(5, field(1), entry("", "1")),
    ],
    [
      "a map entry with two keys",
      field(5, field(1, field(1, "a"), field(1, "b"))),
    ],
    ["a truncated request", field(5, entry("a", "1")).subarray(0, -1)],
    ["140 levels of nesting", field(5, deepStruct(140))],
    ["100,000 levels of nesting", field(5, deepStruct(100_000))],
  ])("returns no hash for %s", async (_, bytes) => {
    expect(await hash(bytes)).toBeNull();
  });

  it("accepts 130 levels of nesting in a composed resource", async () => {
    const resource = field(
      2,
      field(1, "a"),
      field(2, field(1, deepStruct(130))),
    );

    expect(await hash(field(2, resource))).not.toBeNull();
  });

  it("hashes a large request without blocking the event loop", async () => {
    const bytes = runFunctionRequest({
      ...realisticStates(100),
      modulePath: "a.wasm",
      timeout: "1s",
    });
    let isDone = false;

    const hashing = keyOf(bytes).finally(() => (isDone = true));
    for (let turn = 0; turn < 20; turn++) await Promise.resolve();

    expect(isDone).toBe(false);
    expect(await hashing).toHaveLength(32);
    expect(await keyOf(shuffleMaps(bytes))).toBe(await hashing);
  });
});
