import { join } from "node:path";

import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
import * as fc from "fast-check";
import { beforeAll, describe, expect, it } from "vitest";

import {
  RunFunctionRequestSchema,
  RunFunctionResponseSchema,
} from "../../../src/gen/run_function_pb.js";
import { root } from "../../support/committed-files.js";
import { importFromTemplate } from "../../support/typescript-example.js";

/**
 * The runtime's imports, implemented with protobuf-es. test/engine/struct-json.integration.test.ts tests the real
 * ones.
 */
const HOST = `
  import { fromBinary, fromJsonString, toBinary, toJsonString } from "@bufbuild/protobuf";
  import { StructSchema } from "@bufbuild/protobuf/wkt";
  export const conversions = { count: 0 };
  export const structToJson = (bytes) => (conversions.count++, toJsonString(StructSchema, fromBinary(StructSchema, bytes)));
  export const structFromJson = (json) => (conversions.count++, toBinary(StructSchema, fromJsonString(StructSchema, json)));
`;

// The reference library loses the key __proto__ and a leading byte order mark.
const text = fc
  .oneof(
    fc.string({ unit: "binary" }),
    fc.string({ minLength: 120, maxLength: 140 }),
    fc.constantFrom("", "a", "b", "7", "toJSON", "resource"),
  )
  .filter((value) => !/^(__proto__$|\ufeff)/u.test(value));
const mapOf = <T>(value: fc.Arbitrary<T>) =>
  fc.dictionary(text, value, { maxKeys: 3, noNullPrototype: true });
const some = (fields: Record<string, fc.Arbitrary<unknown>>) =>
  fc.record(fields, { requiredKeys: [], noNullPrototype: true });
const number = fc
  .double({ noNaN: true, noDefaultInfinity: true })
  .map((n) => n + 0);
const { struct } = fc.letrec((tie) => ({
  struct: mapOf(tie("value")),
  value: fc.oneof(
    { maxDepth: 3 },
    fc.oneof(fc.constant(null), fc.boolean(), number, text),
    fc.array(tie("value"), { maxLength: 3 }),
    tie("struct"),
  ),
}));
const resource = some({
  resource: struct,
  connectionDetails: mapOf(fc.uint8Array()),
  ready: fc.integer({ min: -1, max: 200 }),
});
const state = some({ composite: resource, resources: mapOf(resource) });
const lists = mapOf(some({ items: fc.array(resource, { maxLength: 2 }) }));
const requests = some({
  meta: some({ tag: text, capabilities: fc.array(fc.nat(5)) }),
  observed: state,
  desired: state,
  input: struct,
  context: struct,
  extraResources: lists,
  requiredResources: lists,
  requiredSchemas: mapOf(some({ openapiV3: struct })),
  credentials: mapOf(
    mapOf(fc.uint8Array()).map((data) => ({
      source: { case: "credentialData", value: { data } },
    })),
  ),
}).map(serializeRequest);
const responses = some({
  meta: some({ tag: text }),
  desired: state,
  context: struct,
  output: struct,
  results: fc.array(some({ severity: fc.nat(3), message: text })),
  conditions: fc.array(some({ type: text, status: fc.nat(3) })),
  requirements: some({ resources: mapOf(some({ kind: text })) }),
}).map((init) =>
  toBinary(RunFunctionResponseSchema, create(RunFunctionResponseSchema, init)),
);

/** The template's codec in Node.js, against protobuf-es and the SDK's own codec. */
describe("sdk/typescript/codec", { timeout: 3_600_000 }, () => {
  let guest;

  beforeAll(async () => {
    const host = {
      name: "host",
      setup(build) {
        build.onLoad({ filter: /wasmfn\/host\.js$/ }, () => ({
          contents: HOST,
          resolveDir: join(root, "src"),
        }));
      },
    };
    guest = await importFromTemplate(
      `export * as sdk from "@crossplane-org/function-sdk-typescript";
       export { merge as deepMerge } from "ts-deepmerge";
       export * from "./wasmfn/codec.js";
       export * from "./wasmfn/host.js";
       export * from "./wasmfn/merge.js";`,
      { plugins: [host] },
    );
  });

  const readRequest = (bytes) => fromBinary(RunFunctionRequestSchema, bytes);
  const readResponse = (bytes) => fromBinary(RunFunctionResponseSchema, bytes);
  const reencode = (request) =>
    guest.sdk.RunFunctionRequest.encode(request).finish();
  const respond = (desired) => guest.encodeResponse(guest.sdk.to({ desired }));
  const encodeValue = (value) => {
    const resources = { a: guest.sdk.fromObject({ spec: [{ value }] }) };
    return readResponse(respond({ resources })).desired.resources.a.resource
      .spec[0];
  };

  it("decodes a request as the reference library and the SDK do", async () => {
    await fc.assert(
      fc.property(requests, (bytes) => {
        const request = guest.decodeRequest(bytes);

        expect(readRequest(reencode(request))).toEqual(readRequest(bytes));
        expect(structuredClone(request)).toEqual(
          structuredClone(guest.sdk.RunFunctionRequest.decode(bytes)),
        );
      }),
    );
  });

  it("encodes a response as the reference library does", async () => {
    await fc.assert(
      fc.property(responses, (bytes) => {
        const response = guest.sdk.RunFunctionResponse.decode(bytes);

        expect(readResponse(guest.encodeResponse(response))).toEqual(
          readResponse(bytes),
        );
      }),
    );
  });

  it("returns the desired state unchanged, whichever resources were read", async () => {
    await fc.assert(
      fc.property(
        state,
        fc.iterator(fc.boolean(), { minLength: Infinity }),
        (desired, reads) => {
          const bytes = serializeRequest({ desired });
          const request = guest.decodeRequest(bytes);
          for (const each of Object.values(request.desired.resources))
            if (reads.next().value) Reflect.get(Object(each), "resource");

          expect(readResponse(respond(request.desired)).desired).toEqual(
            readRequest(bytes).desired,
          );
        },
      ),
    );
  });

  it("throws for a truncated request that the reference library rejects", async () => {
    await fc.assert(
      fc.property(requests, fc.nat(), (bytes, cut) => {
        const truncated = bytes.slice(0, cut % (bytes.length + 1));

        expect(throws(() => guest.decodeRequest(truncated))).toBe(
          throws(() => readRequest(truncated)),
        );
      }),
    );
  });

  it("throws an Error or returns a valid message for a corrupted request", async () => {
    const edits = fc.array(fc.tuple(fc.nat(), fc.nat(255)), {
      minLength: 1,
      maxLength: 4,
    });
    await fc.assert(
      fc.property(requests, edits, (valid, edits) => {
        const bytes = valid.slice();
        for (const [at, byte] of edits) bytes[at % bytes.length] = byte;
        let encoded;
        try {
          encoded = reencode(guest.decodeRequest(bytes));
        } catch (error) {
          expect(error).toBeInstanceOf(Error);
          return;
        }
        expect(() => readRequest(encoded)).not.toThrow();
      }),
    );
  });

  it.each([
    ["__proto__", "is __proto__"],
    ["\ufeffname", "starts with a byte order mark"],
  ])(
    "returns an unread resource byte for byte, including unknown fields, when its name $1",
    (name) => {
      // JSON cannot represent this object.
      const object = field(
        1,
        field(1, Buffer.from("nan")),
        field(2, Buffer.from("11000000000000f87f", "hex")),
      );
      const unknown = field(99, Buffer.from("new"));
      const entry = field(
        2,
        field(1, Buffer.from(name)),
        field(2, field(1, object), unknown),
      );
      const request = guest.decodeRequest(field(3, entry, unknown));
      guest.conversions.count = 0;

      const response = Buffer.from(respond(request.desired));

      expect(response.includes(field(2, entry, unknown))).toBe(true);
      expect(guest.conversions.count).toBe(0);
    },
  );

  it.each([127, 128, 16_383, 16_384, 2 ** 21])(
    "encodes strings with lengths near the varint boundary at %i bytes",
    (size) => {
      for (
        let length = size - 40;
        length <= size;
        length += size > 20_000 ? 8 : 1
      ) {
        const value = "x".repeat(length);

        expect(encodeValue(value).value === value).toBe(true);
      }
    },
  );

  it("rejects a field that extends beyond its message", () => {
    const overlong = Buffer.from("1a020a0418011801", "hex");

    expect(() => guest.decodeRequest(overlong)).toThrow("extends beyond");
  });

  it.each<[string, (resource) => unknown, unknown]>([
    ["mutated", (r) => ((r.resource.a = 2), r), { a: 2 }],
    ["replaced", (r) => ((r.resource = { b: 1 }), r), { b: 1 }],
    ["deleted", (r) => (delete r.resource, r), undefined],
    ["copied", (r) => ({ ...r }), { a: 1 }],
    ["replaced in a copy", (r) => ({ ...r, resource: { b: 1 } }), { b: 1 }],
    ["frozen", (r) => (Object.freeze(r).resource.a++, r), { a: 2 }],
  ])("encodes a lazy resource that was %s", (_, change, expected) => {
    const bytes = serializeRequest({
      desired: { composite: { resource: { a: 1 } } },
    });
    const composite = change(guest.decodeRequest(bytes).desired.composite);

    const { desired } = readResponse(respond({ composite, resources: {} }));

    expect(desired.composite.resource).toEqual(expected);
  });

  it("merges desired resources as the SDK does, and decodes only those that change", async () => {
    const objects = fc.dictionary(
      fc.constantFrom("x", "y"),
      fc.oneof(number, mapOf(number)),
      { noNullPrototype: true },
    );
    const resources = fc.dictionary(
      fc.constantFrom("a", "b", "c"),
      fc.record({ resource: objects }, { noNullPrototype: true }),
    );
    await fc.assert(
      fc.property(
        resources,
        resources,
        fc.boolean(),
        (earlier, added, includesEarlier) => {
          const bytes = serializeRequest({ desired: { resources: earlier } });
          const mergeWith = (merge) => {
            const target = guest.decodeRequest(bytes).desired.resources;
            return merge(target, { ...(includesEarlier && target), ...added });
          };
          guest.conversions.count = 0;

          const merged = mergeWith(guest.merge);

          const changed = Object.keys(added).filter((name) => name in earlier);
          expect(guest.conversions.count).toBe(changed.length);
          expect(structuredClone(merged)).toEqual(mergeWith(guest.deepMerge));
        },
      ),
    );
  });

  class Model {
    name = "a";
    unset = undefined;
  }
  it.each<[string, unknown, unknown]>([
    ["undefined", undefined, {}],
    ["a Date", new Date(0), { value: "1970-01-01T00:00:00.000Z" }],
    [
      "a URL",
      new URL("https://example.org"),
      { value: "https://example.org/" },
    ],
    ["a class instance", new Model(), { value: { name: "a" } }],
    ["an object without a prototype", Object.create(null), { value: {} }],
  ])("encodes a field whose value is %s", (_, value, expected) => {
    expect(encodeValue(value)).toEqual(expected);
  });

  const circular = { self: {} };
  circular.self = circular;
  it.each<[string, unknown, string?]>([
    ["NaN", NaN],
    ["-Infinity", -Infinity],
    ["bigint", 1n],
    ["symbol", Symbol("a")],
    ["function", () => 1],
    ["Map", new Map()],
    ["Set", new Set()],
    ["Promise", Promise.resolve()],
    ["RegExp", /a/u],
    ["Error", new Error("a")],
    ["Uint8Array", Buffer.from("a")],
    ["Float64Array", new Float64Array(1)],
    ["an invalid Date", new Date(NaN)],
    ["NaN", { toJSON: () => NaN }],
    ["undefined", ["a", undefined], "[1]"],
    ["a circular or too deeply nested object", circular, ".self".repeat(17)],
  ])("refuses to encode %s, and names the field", (found, value, path = "") => {
    expect(() => encodeValue(value)).toThrow(
      `cannot encode desired resource "a": spec[0].value${path}: expected a JSON value, got ${found}`,
    );
  });

  it.each([
    [
      { kind: "Bucket" },
      "wrap it with fromObject()",
      "is not wrapped with fromObject()",
    ],
    [
      { resource: {}, connectionDetails: { user: "admin" } },
      "connectionDetails.user: expected a Buffer, got string",
      "has a string as a connection detail",
    ],
  ])("refuses a desired resource that $2", (a, message) => {
    expect(() => respond({ resources: { a } })).toThrow(message);
  });
});

function serializeRequest(init): Uint8Array {
  return toBinary(
    RunFunctionRequestSchema,
    create(RunFunctionRequestSchema, init),
  );
}

function field(number: number, ...parts: Uint8Array[]): Uint8Array {
  const writer = new BinaryWriter().tag(number, WireType.LengthDelimited);
  return writer.bytes(Buffer.concat(parts)).finish();
}

function throws(action: () => unknown): boolean {
  try {
    action();
    return false;
  } catch {
    return true;
  }
}
