import { createRegistry, equals, fromBinary } from "@bufbuild/protobuf";
import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { scanRequest } from "../../../src/function/request/request.js";
import {
  fatalResponse,
  findFatalResult,
  finishResponse,
  skippedResponse,
} from "../../../src/function/response/response.js";
import { bytesField, WireReader } from "../../../src/function/protobuf/wire.js";
import { maxReceivableBytes } from "../../../src/function/response/response-size.js";
import {
  file_run_function,
  RunFunctionRequestSchema,
  RunFunctionResponseSchema,
  Severity,
  StateSchema,
  type State,
} from "../../../src/gen/run_function_pb.js";
import {
  concat,
  deepStruct,
  requestBytes,
  responseBytes,
} from "../fixtures.js";
import {
  join,
  message,
  mistyped,
  shuffled,
  some,
  text,
  unknownField,
  varint,
} from "../wire-parts.js";
import { countFieldsRead } from "../fields-read.js";

const meta = {
  request: scanRequest(requestBytes({ meta: { tag: "t" } })),
  ttlNanos: 61_000_000_001n,
};
const description = "Path big.wasm";

function decode(bytes: Uint8Array) {
  return fromBinary(RunFunctionResponseSchema, bytes);
}

/** The values of one field, in order. */
function valuesOf(bytes: Uint8Array, fieldNumber: number): Uint8Array[] {
  const values: Uint8Array[] = [];
  const reader = new WireReader(bytes);
  while (reader.next()) {
    if (reader.fieldNumber !== fieldNumber) continue;
    values.push(
      new Uint8Array(bytes.slice(reader.valueStart, reader.valueEnd)),
    );
  }
  return values;
}

function hex(parts: readonly Uint8Array[]): string[] {
  return parts.map((part) => Buffer.from(part).toString("hex"));
}

describe("function/response", () => {
  it.each([
    { name: "a meta", bytes: responseBytes({ meta: { tag: "own" } }) },
    { name: "an empty meta", bytes: bytesField(1, new Uint8Array()) },
    {
      name: "a meta as its last field",
      bytes: concat(
        responseBytes({ desired: { resources: { a: {} } } }),
        bytesField(1023, Uint8Array.of(1)),
        responseBytes({ meta: { ttl: { seconds: 5n } } }),
      ),
    },
  ])("returns a response with $name unchanged", ({ bytes }) => {
    expect(finishResponse(bytes, meta, description)).toBe(bytes);
  });

  it.each([
    { name: "no fields", bytes: new Uint8Array() },
    {
      name: "desired state and an unknown field",
      bytes: concat(
        responseBytes({ desired: { resources: { a: {} } } }),
        bytesField(1023, Uint8Array.of(1)),
      ),
    },
    {
      name: "a mistyped meta field",
      bytes: new BinaryWriter().tag(1, WireType.Varint).uint32(1).finish(),
    },
  ])("appends a meta to a response with $name", ({ bytes }) => {
    const response = finishResponse(bytes, meta, description);

    expect(response.subarray(0, bytes.length)).toEqual(Buffer.from(bytes));
    expect(decode(response.subarray(bytes.length)).meta).toMatchObject({
      tag: "t",
      ttl: { seconds: 61n, nanos: 1 },
    });
  });

  it.each([
    {
      name: "a 64-character tag",
      tag: "f".repeat(64),
      ttlNanos: 60_000_000_000n,
    },
    {
      name: "a tag longer than 127 bytes",
      tag: "\u00e9".repeat(70),
      ttlNanos: 1n,
    },
    { name: "no tag and no TTL", tag: "", ttlNanos: 0n },
    {
      name: "the longest TTL that a flag allows",
      tag: "t",
      ttlNanos: 2n ** 63n - 1n,
    },
  ])(
    "encodes a meta with $name that the generated decoder reads",
    ({ tag, ttlNanos }) => {
      const request = scanRequest(requestBytes({ meta: { tag } }));

      const response = finishResponse(
        new Uint8Array(),
        { request, ttlNanos },
        description,
      );

      const { meta: read } = decode(response);
      expect(read?.tag).toBe(tag);
      const { seconds, nanos } = read?.ttl ?? { seconds: -1n, nanos: -1 };
      expect(seconds * 1_000_000_000n + BigInt(nanos)).toBe(ttlNanos);
      expect(decode(response)).toMatchObject({ results: [], conditions: [] });
    },
  );

  it.each([
    {
      name: "keeps the module's own TTL in a response with requirements",
      own: 5n,
      provided: [],
      want: 5n,
    },
    {
      name: "adds no TTL to the existing meta of a response with requirements",
      own: null,
      provided: [],
      want: undefined,
    },
    {
      name: "adds a meta with TTL 0 when no requirement is met",
      own: undefined,
      provided: [],
      want: 0n,
    },
    {
      name: "adds a meta with TTL 0 when only some requirements are met",
      own: undefined,
      provided: ["a"],
      want: 0n,
    },
    {
      name: "adds a meta with the default TTL when all requirements are met",
      own: undefined,
      provided: ["a", "b"],
      want: 61n,
    },
  ])("$name", (row) => {
    const selector = { apiVersion: "v1", kind: "ConfigMap" };
    const bytes = responseBytes({
      requirements: { resources: { a: selector, b: selector } },
      ...(row.own === undefined
        ? {}
        : {
            meta: row.own === null ? {} : { ttl: { seconds: row.own } },
          }),
    });
    const request = scanRequest(
      requestBytes({
        requiredResources: Object.fromEntries(
          row.provided.map((name) => [name, {}]),
        ),
      }),
    );

    const response = finishResponse(bytes, { ...meta, request }, description);

    expect(decode(response).meta?.ttl?.seconds).toBe(row.want);
    expect(decode(response).requirements).toEqual(decode(bytes).requirements);
  });

  const blob = (bytes: number) => ({
    connectionDetails: { k: new Uint8Array(bytes) },
  });
  const sized = (bytes: number) => {
    const overhead = responseBytes({
      meta: { tag: "" },
      desired: { resources: { a: blob(2 ** 21) } },
    }).length;
    return responseBytes({
      meta: { tag: "" },
      desired: { resources: { a: blob(2 ** 21 + bytes - overhead) } },
    });
  };

  it("accepts a response of exactly 4 MiB, and refuses one byte more", () => {
    const largest = sized(maxReceivableBytes);

    expect(largest.length).toBe(maxReceivableBytes);
    expect(finishResponse(largest, meta, description)).toBe(largest);
    expect(() =>
      finishResponse(sized(maxReceivableBytes + 1), meta, description),
    ).toThrow(
      "module Path big.wasm returned 4194305 bytes, more than the 4194304 bytes Crossplane can receive",
    );
  });

  it("reports the module's own size for a response that is too large without meta", () => {
    const bytes = bytesField(1023, new Uint8Array(maxReceivableBytes));

    expect(() => finishResponse(bytes, meta, description)).toThrow(
      `returned ${bytes.length} bytes`,
    );
  });

  it("includes the appended meta in the size limit", () => {
    const bytes = bytesField(1023, new Uint8Array(maxReceivableBytes - 6));

    expect(bytes.length).toBe(maxReceivableBytes);
    expect(() => finishResponse(bytes, meta, description)).toThrow(
      "more than the 4194304 bytes",
    );
  });

  describe("with a warning", () => {
    const warning = "ghcr.io/a/b:v1: no response";
    const result = responseBytes({
      results: [{ severity: Severity.WARNING, message: warning }],
    });
    const finish = (bytes: Uint8Array, text = warning) =>
      finishResponse(bytes, meta, description, [text]);

    it("appends the warning after the module's bytes", () => {
      const bytes = responseBytes({
        meta: { tag: "own" },
        results: [{ severity: Severity.NORMAL, message: "greeted" }],
      });

      expect(finish(bytes)).toEqual(Buffer.concat([bytes, result]));
      expect(decode(finish(bytes)).results).toMatchObject([
        { severity: Severity.NORMAL, message: "greeted" },
        { severity: Severity.WARNING, message: warning },
      ]);
    });

    it("appends the warning after the added meta", () => {
      const bytes = responseBytes({ desired: { resources: { a: {} } } });

      expect(finish(bytes)).toEqual(
        Buffer.concat([finishResponse(bytes, meta, description), result]),
      );
    });

    it("drops the warning if it would make the response too large", () => {
      const largest = sized(maxReceivableBytes - result.length);
      const larger = sized(maxReceivableBytes - result.length + 1);

      expect(finish(largest)).toHaveLength(maxReceivableBytes);
      expect(finish(larger)).toBe(larger);
    });

    it("drops the warning and keeps the meta when only one fits", () => {
      const metaBytes = finishResponse(new Uint8Array(), meta, description);
      const bytes = bytesField(
        1023,
        new Uint8Array(maxReceivableBytes - metaBytes.length - 6),
      );

      const response = finish(bytes);

      expect(response).toHaveLength(maxReceivableBytes);
      expect(response.subarray(bytes.length)).toEqual(Buffer.from(metaBytes));
    });

    it("still refuses a response that is too large without the warning", () => {
      expect(() => finish(sized(maxReceivableBytes + 1))).toThrow(
        "returned 4194305 bytes",
      );
    });

    it("reduces the warning to one line of at most 4 KiB", () => {
      const text = `a\nb\u2028${"x".repeat(5_000)}`;

      const { results } = decode(finish(new Uint8Array(), text));

      expect(results[0]?.message).toMatch(/^a b x+…$/);
      expect(Buffer.byteLength(results[0]?.message ?? "")).toBe(4_096);
    });
  });

  it("lists the three largest resources of an oversized response, with names escaped and truncated", () => {
    const bytes = concat(
      responseBytes({
        desired: { resources: { small: blob(1), 'a"\n': blob(2_000_000) } },
      }),
      responseBytes({
        desired: {
          resources: {
            medium: blob(1_000_000),
            [`n${"x".repeat(200)}`]: blob(1_500_000),
            tiny: {},
          },
        },
      }),
    );

    expect(() => finishResponse(bytes, meta, description)).toThrow(
      /; largest desired resources: "a\\"\\u000a" 20000\d\d bytes, "nx{63}…" 15002\d\d bytes, "medium" 10000\d\d bytes$/,
    );
  });

  it.each([
    { name: "finds a meta in the first field", at: 0, want: "accepted" },
    {
      name: "finds a meta at the scan limit of 100,000 fields",
      at: 100_000,
      want: "accepted",
    },
    {
      name: "refuses a response whose meta is beyond the scan limit of 100,000 fields",
      at: 100_001,
      want: "refused",
    },
  ])("$name", ({ at, want }) => {
    const field = bytesField(9, new Uint8Array());
    const bytes = concat(
      ...new Array<Uint8Array>(at).fill(field),
      bytesField(1, new Uint8Array()),
    );

    const finish = () => finishResponse(bytes, meta, description);

    if (want === "accepted") expect(finish()).toBe(bytes);
    else
      expect(finish).toThrow(
        "module Path big.wasm returned an invalid RunFunctionResponse: it has more than 100000 fields",
      );
  });

  it("stops at the scan limit in an oversized response with millions of resources", () => {
    const entry = bytesField(2, new Uint8Array());
    const state = bytesField(2, Buffer.alloc(3_000_000 * entry.length, entry));

    const fieldsRead = countFieldsRead();
    expect(() => finishResponse(state, meta, description)).toThrow(
      "more than the 4194304 bytes",
    );

    expect(fieldsRead()).toBeLessThan(500_000);
  });

  it("lists no resources for an oversized response without desired state", () => {
    const bytes = bytesField(1023, new Uint8Array(5_000_000));

    expect(() => finishResponse(bytes, meta, description)).toThrow(
      /Crossplane can receive$/,
    );
  });

  it.each([
    { name: "HTML text", bytes: new TextEncoder().encode("<html>") },
    {
      name: "oversized malformed bytes",
      bytes: concat(
        bytesField(2, Uint8Array.of(0xff)),
        bytesField(1023, new Uint8Array(maxReceivableBytes)),
      ),
    },
  ])("refuses $name as an invalid response", ({ bytes }) => {
    expect(() => finishResponse(bytes, meta, description)).toThrow(
      "module Path big.wasm returned an invalid RunFunctionResponse: not a protobuf message",
    );
  });

  describe("skippedResponse", () => {
    const resource = shuffled(
      some(fc.constant(message(1, [message(1, [text(1, "k")])])), 1),
      some(unknownField, 2),
    );
    const state = shuffled(
      some(
        resource.map((parts) => message(1, parts)),
        2,
      ),
      some(
        fc
          .tuple(fc.constantFrom("a", "b", "c"), resource)
          .map(([name, parts]) =>
            message(2, [text(1, name), message(2, parts)]),
          ),
      ),
      some(unknownField, 2),
    );
    const context = some(
      fc
        .constantFrom("x", "y", "z")
        .map((key) => message(1, [text(1, key), message(2, [text(3, key)])])),
    );
    const anyRequest = shuffled(
      some(state.map((parts) => message(3, parts))),
      some(context.map((parts) => message(5, parts))),
      some(state.map((parts) => message(2, parts))),
      some(
        fc.string().map((tag) => message(1, [text(1, tag)])),
        2,
      ),
      some(unknownField),
    ).map((parts) => join(parts).wire);

    it("decodes to the request's desired state and context", async () => {
      const options = {
        registry: createRegistry(file_run_function),
        unknown: true,
      };
      const same = (a: State | undefined, b: State | undefined) =>
        a === undefined || b === undefined
          ? a === b
          : equals(StateSchema, a, b, options);
      await fc.assert(
        fc.property(anyRequest, (bytes) => {
          const response = decode(
            skippedResponse(scanRequest(bytes), 90_000_000_000n),
          );

          const request = fromBinary(RunFunctionRequestSchema, bytes);
          expect(same(response.desired, request.desired)).toBe(true);
          expect(response.context).toEqual(request.context);
          expect(response.meta).toMatchObject({
            tag: request.meta?.tag ?? "",
            ttl: { seconds: 90n, nanos: 0 },
          });
          expect(response.results).toEqual([]);
          expect(response.conditions).toEqual([]);
          expect(response.requirements).toBeUndefined();
        }),
        { numRuns: 300 },
      );
    });

    it("keeps desired state and context byte for byte", async () => {
      await fc.assert(
        fc.property(anyRequest, (bytes) => {
          const response = skippedResponse(scanRequest(bytes), 0n);

          expect(hex(valuesOf(response, 2))).toEqual(hex(valuesOf(bytes, 3)));
          expect(hex(valuesOf(response, 4))).toEqual(hex(valuesOf(bytes, 5)));
        }),
      );
      const deep = concat(bytesField(3, deepStruct(100_000)));
      const response = skippedResponse(scanRequest(deep), 0n);
      expect(hex(valuesOf(response, 2))).toEqual(hex(valuesOf(deep, 3)));
    });

    it("accepts exactly 4 MiB, and lists the largest resources above that", () => {
      const request = (bytes: number) =>
        scanRequest(
          concat(
            requestBytes({
              desired: { resources: { small: {}, large: blob(bytes) } },
            }),
            requestBytes({ context: { key: "x" } }),
          ),
        );
      const overhead = skippedResponse(request(2 ** 21), 0n).length - 2 ** 21;

      const largest = request(maxReceivableBytes - overhead);

      expect(skippedResponse(largest, 0n)).toHaveLength(maxReceivableBytes);
      expect(() =>
        skippedResponse(request(maxReceivableBytes - overhead + 1), 0n),
      ).toThrow(
        /^desired state and context, which the step returns unchanged, are 4194305 bytes, more than the 4194304 bytes Crossplane can receive; largest desired resources: "large" 41942\d\d bytes, "small" 9 bytes$/,
      );
    });

    it("refuses oversized state with response-too-large", () => {
      const request = scanRequest(bytesField(5, new Uint8Array(5_000_000)));

      expect(() => skippedResponse(request, 0n)).toThrow(
        expect.objectContaining({ code: "response-too-large" }),
      );
    });
  });

  describe("fatalResponse", () => {
    it("keeps desired state and context byte for byte", () => {
      // A decoder would reject these bytes or re-encode them differently.
      const desired = [bytesField(2, deepStruct(100_000)), Uint8Array.of(8, 1)];
      const context = [deepStruct(2), bytesField(9, Uint8Array.of(1))];
      const request = concat(
        requestBytes({
          meta: { tag: "t" },
          observed: { resources: { o: {} } },
        }),
        ...desired.map((value) => bytesField(3, value)),
        ...context.map((value) => bytesField(5, value)),
      );

      const response = fatalResponse(scanRequest(request), "why", 0n);

      // Compare as hex, because comparing megabytes element by element takes minutes.
      expect(hex(valuesOf(response, 2))).toEqual(hex(desired));
      expect(hex(valuesOf(response, 4))).toEqual(hex(context));
      expect(valuesOf(response, 1)).toHaveLength(1);
      expect(valuesOf(response, 3)).toHaveLength(1);
    });

    it("has the request's tag, the TTL and one fatal result", () => {
      const request = scanRequest(requestBytes({ meta: { tag: "t" } }));

      const response = decode(fatalResponse(request, "why", 1_500_000_000n));

      expect(response.meta).toMatchObject({
        tag: "t",
        ttl: { seconds: 1n, nanos: 500_000_000 },
      });
      expect(response.results).toMatchObject([
        { severity: Severity.FATAL, message: "why" },
      ]);
      expect(response.desired).toBeUndefined();
      expect(response.context).toBeUndefined();
    });

    it("encodes a TTL of 0 explicitly", () => {
      const request = scanRequest(requestBytes({}));

      const response = decode(fatalResponse(request, "why", 0n));

      expect(response.meta?.ttl).toMatchObject({ seconds: 0n, nanos: 0 });
    });

    it("omits state that would make the response too large", () => {
      const state = bytesField(3, bytesField(9, new Uint8Array(5_000_000)));

      const response = fatalResponse(scanRequest(state), "why", 0n);

      expect(decode(response).results[0]?.message).toBe("why");
      expect(response.length).toBeLessThan(100);
    });

    it.each([
      { name: "line breaks", message: "a\r\nb\u2028c\0d", want: "a b c d" },
      { name: "a lone surrogate", message: "a\ud800b", want: "a\ufffdb" },
      {
        name: "more than 4 KiB",
        message: "x".repeat(5000),
        want: `${"x".repeat(4093)}…`,
      },
      {
        name: "a multi-byte character at the limit",
        message: "€".repeat(2000),
        want: `${"€".repeat(1364)}…`,
      },
      {
        name: "exactly 4 KiB",
        message: "x".repeat(4096),
        want: "x".repeat(4096),
      },
    ])("sanitizes a message with $name", ({ message, want }) => {
      const request = scanRequest(requestBytes({}));

      const response = decode(fatalResponse(request, message, 0n));

      expect(response.results[0]?.message).toBe(want);
    });
  });
});

describe("function/response findFatalResult", () => {
  it("finds the same first fatal result as a protobuf decoder", async () => {
    const severity = fc.constantFrom(0, 1, 1, 2, 3, 129);
    const fatalText = fc.constantFrom("", "no quota", "ü");
    const result = shuffled(
      some(
        severity.map((value) => varint(1, value)),
        2,
      ),
      some(
        fatalText.map((value) => text(2, value)),
        2,
      ),
      some(fc.oneof(unknownField, mistyped(2)), 1),
    );
    const response = shuffled(
      some(result.map((parts) => message(3, parts))),
      some(fc.oneof(unknownField, mistyped(3)), 1),
    ).map(join);

    await fc.assert(
      fc.property(response, ({ wire, typed }) => {
        const first = decode(typed).results.find(
          (each) => each.severity === Severity.FATAL,
        );

        expect(findFatalResult(wire)).toBe(first?.message ?? null);
      }),
      { numRuns: 500, seed: 1 },
    );
  });

  it.each([
    {
      name: "keeps tabs, quotes and backslashes in the message",
      fatalText: 'a\tb "c" \\d',
      want: 'a\tb "c" \\d',
    },
    {
      name: "escapes control characters in the message",
      fatalText: "a\nb\u202ec\u009b",
      want: "a\\u{a}b\\u{202e}c\\u{9b}",
    },
    {
      name: "truncates the message to 1,000 characters",
      fatalText: "日".repeat(1_000_000),
      want: `${"日".repeat(1_000)}…`,
    },
  ])("$name for the log", ({ fatalText, want }) => {
    const results = [{ severity: Severity.FATAL, message: fatalText }];

    expect(findFatalResult(responseBytes({ results }))).toBe(want);
  });

  it("scans at most 100,000 fields, including those inside results", () => {
    const last = [{ severity: Severity.FATAL, message: "last" }];
    const bytes = (count: number) =>
      concat(
        bytesField(3, Buffer.alloc(count * 2, varint(1, 3).wire)),
        responseBytes({ results: last }),
      );

    expect(findFatalResult(bytes(99_000))).toBe("last");
    expect(findFatalResult(bytes(100_000))).toBeNull();
  });
});
