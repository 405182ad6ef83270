import { isDeepStrictEqual } from "node:util";

import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import type {
  ResponsePolicy,
  DesiredChange,
} from "../../../src/admission/index.js";
import { enforceResponsePolicy } from "../../../src/function/response-policy/index.js";
import { ResourceComparison } from "../../../src/function/state/resource-comparison.js";
import { QuickCompare } from "../../../src/function/protobuf/quick-compare.js";
import { scanRequest } from "../../../src/function/request/request.js";
import { decodeStruct } from "../../../src/function/protobuf/struct.js";
import {
  bytesField,
  varintField,
} from "../../../src/function/protobuf/wire.js";
import { concat } from "../fixtures.js";
import { join, structFields } from "../wire-parts.js";

type Json = null | boolean | number | string | Json[] | { [key: string]: Json };
type JsonObject = Record<string, Json>;

/** Returns a number from 0 to 1 that selects the next encoding choice. */
type Random = () => number;

const utf8 = new TextEncoder();
const text = (fieldNumber: number, value: string) =>
  bytesField(fieldNumber, utf8.encode(value));

/** Encodes map entries with random variations: any order, duplicate keys, values before keys. */
function entries(
  fieldNumber: number,
  pairs: readonly (readonly [string, (random: Random) => Uint8Array])[],
  random: Random,
): Uint8Array[] {
  const order = pairs
    .map((pair) => ({ pair, at: random() }))
    .sort((a, b) => a.at - b.at);
  return order.flatMap(({ pair: [key, value] }) => {
    const parts = [text(1, key), bytesField(2, value(random))];
    if (random() < 0.1) parts.reverse();
    const entry = bytesField(fieldNumber, concat(...parts));
    const replaced = bytesField(fieldNumber, text(1, key));
    return random() < 0.05 ? [replaced, entry] : [entry];
  });
}

function struct(value: JsonObject, random: Random): Uint8Array {
  const pairs = Object.entries(value).map(
    ([key, each]) => [key, (d: Random) => valueBytes(each, d)] as const,
  );
  return concat(...entries(1, pairs, random));
}

function valueBytes(value: Json, random: Random): Uint8Array {
  if (value === null)
    return random() < 0.2 ? new Uint8Array() : varintField(1, 0);
  if (typeof value === "boolean") return varintField(4, value ? 1 : 0);
  if (typeof value === "string") return text(3, value);
  if (typeof value === "number")
    return new BinaryWriter().tag(2, WireType.Bit64).double(value).finish();
  if (!Array.isArray(value))
    return maybeSplit(5, struct(value, random), random);
  const items = value.map((item) => bytesField(1, valueBytes(item, random)));
  return bytesField(6, concat(...items));
}

/** Encodes a message, occasionally followed by an empty second occurrence. */
function maybeSplit(fieldNumber: number, whole: Uint8Array, random: Random) {
  const piece = bytesField(fieldNumber, whole);
  const isSplit = random() < 0.05;
  return isSplit
    ? concat(piece, bytesField(fieldNumber, new Uint8Array()))
    : piece;
}

interface Resource {
  readonly body: JsonObject;
  readonly details: Readonly<Record<string, string>>;
  readonly ready: number;
}

function resource(
  { body, details, ready }: Resource,
  random: Random,
): Uint8Array {
  const pairs = Object.entries(details).map(
    ([key, value]) => [key, () => utf8.encode(value)] as const,
  );
  const fields = [
    maybeSplit(1, struct(body, random), random),
    concat(...entries(2, pairs, random)),
    ...(ready === 0 && random() < 0.5 ? [] : [varintField(3, ready)]),
  ];
  return concat(...(random() < 0.2 ? fields.reverse() : fields));
}

function state(resources: Readonly<Record<string, Resource>>, random: Random) {
  const pairs = Object.entries(resources).map(
    ([name, each]) => [name, (d: Random) => resource(each, d)] as const,
  );
  return concat(...entries(2, pairs, random));
}

/** The changes found between the request's desired state `before` and the response's `after`. */
async function changes(
  before: Uint8Array,
  after: Uint8Array,
): Promise<readonly DesiredChange[]> {
  let found: readonly DesiredChange[] = [];
  const policy: ResponsePolicy = {
    evaluates: (action) => action === "composeResource",
    mayRefuse: null,
    admitRequired: () => Promise.resolve(),
    admitChanges(changed) {
      found = changed;
      return Promise.resolve();
    },
  };
  const response = {
    bytes: bytesField(2, after),
    request: scanRequest(bytesField(3, before)),
    isFatal: false,
    module: "Path a.wasm",
  };
  await enforceResponsePolicy(response, policy);
  return found;
}

const anyJson = fc.letrec<{ value: Json; object: JsonObject }>((tie) => ({
  value: fc.oneof(
    { depthSize: "small", withCrossShrink: true },
    fc.constantFrom<Json>(
      null,
      true,
      false,
      0,
      1.5,
      "",
      "a",
      "ü",
      "a long text",
    ),
    fc.array(tie("value"), { maxLength: 3 }),
    tie("object"),
  ),
  object: fc.dictionary(fc.constantFrom("a", "b", "kind", "ü"), tie("value"), {
    maxKeys: 4,
    noNullPrototype: true,
  }),
}));

const anyResource: fc.Arbitrary<Resource> = fc.record(
  {
    body: anyJson.object,
    details: fc.dictionary(
      fc.constantFrom("k", "l"),
      fc.constantFrom("", "v"),
      {
        noNullPrototype: true,
      },
    ),
    ready: fc.constantFrom(0, 1, 2),
  },
  { noNullPrototype: true },
);

const anyResources = fc.dictionary(
  fc.constantFrom("x", "y", "z"),
  anyResource,
  { noNullPrototype: true },
);

/** A stream of encoding choices; 0.5 selects the standard encoding. */
const random = fc.iterator(fc.double({ min: 0, max: 1, noNaN: true }), {
  minLength: Infinity,
});
const randomFrom = (choices: Iterator<number>): Random => {
  return () => Number(choices.next().value);
};

describe("function/response-policy with arbitrary desired states", () => {
  it("finds no change when only the encoding differs", async () => {
    await fc.assert(
      fc.property(anyResources, random, random, async (resources, a, b) => {
        const before = state(resources, randomFrom(a));
        const after = state(resources, randomFrom(b));

        expect(await changes(before, after)).toEqual([]);
      }),
    );
  });

  it("finds exactly the resources whose values differ", async () => {
    await fc.assert(
      fc.property(
        anyResources,
        anyResources,
        random,
        async (before, after, choices) => {
          const next = randomFrom(choices);
          const names = new Set([
            ...Object.keys(before),
            ...Object.keys(after),
          ]);
          const different = [...names]
            .filter((name) => !isDeepStrictEqual(before[name], after[name]))
            .sort();

          const found = await changes(state(before, next), state(after, next));

          expect([...new Set(found.map(({ name }) => name))]).toEqual(
            different,
          );
        },
      ),
    );
  });

  it("ignores labels and readiness, and nothing else, in any encoding", () => {
    const keyed = (keys: string[], value) =>
      fc.dictionary(fc.constantFrom(...keys), value, { noNullPrototype: true });
    const small = fc.constantFrom<Json>(null, "a", {}, { labels: "a" });
    const anyEdit = fc.record({
      body: keyed(["labels", "metadatA", "spec"], small),
      metadata: fc.oneof(keyed(["labels", "labelS", "metadata"], small), small),
      hasMetadata: fc.boolean(),
      details: keyed(["k"], fc.constant("v")),
      ready: fc.constantFrom(0, 1),
    });
    const isObject = (value) => typeof value === "object" && value !== null;
    const rest = ({ body, details, hasMetadata, metadata }) => {
      const stated = hasMetadata ? metadata : {};
      return [
        body,
        details,
        isObject(stated) ? { ...stated, labels: 0 } : stated,
      ];
    };
    const encoded = ({ body, hasMetadata, metadata, ...others }, next) => {
      const whole = hasMetadata ? { ...body, metadata } : body;
      const bytes = resource({ ...others, body: whole }, next);
      return { bytes, pieces: [{ start: 0, end: bytes.length }] };
    };
    const counts = { true: 0, false: 0 };

    fc.assert(
      fc.property(
        anyEdit,
        anyEdit,
        fc.subarray(["body", "metadata", "hasMetadata", "details", "ready"]),
        random,
        (before, other, edited, choices) => {
          // Padding keeps a body above four bytes per value, below which the comparison fails closed.
          const pad = { pad: "x".repeat(32) };
          const after = { ...before };
          for (const part of edited) after[part] = other[part];
          const [a, b] = [before, after].map((one) => ({
            ...one,
            body: { ...one.body, ...pad },
          }));
          const next = randomFrom(choices);

          const isSame = new ResourceComparison(
            encoded(a, next),
            encoded(b, next),
            new QuickCompare(),
          ).changesOnlyLabels();

          expect(isSame).toBe(isDeepStrictEqual(rest(a), rest(b)));
          counts[isSame]++;
        },
      ),
      { seed: 160, numRuns: 2_000 },
    );

    expect(Math.min(counts.true, counts.false)).toBeGreaterThan(200);
  });

  it("compares two bodies like a decoder, including non-standard encodings", async () => {
    const decoded = (bytes: Uint8Array, maxValues = 100_000) =>
      decodeStruct(bytes, [{ start: 0, end: bytes.length }], {
        subject: "a",
        maxDepth: 100,
        maxValues,
      });
    const composed = (body: Uint8Array) =>
      bytesField(2, concat(text(1, "x"), bytesField(2, bytesField(1, body))));
    await fc.assert(
      fc.property(structFields, structFields, random, async (...given) => {
        const [one, other, choices] = given;
        const a = join(one).wire;
        let b = join(other).wire;
        const next = randomFrom(choices);
        let isSame: boolean;
        try {
          if (next() < 0.5) b = struct(decoded(a) as JsonObject, next);
          isSame = isDeepStrictEqual(decoded(a), decoded(b));
          if (isSame)
            for (const bytes of [a, b])
              decoded(bytes, Math.floor(bytes.length / 4));
        } catch {
          // Skip values that are not valid JSON, such as NaN. Also skip equal bodies with less than
          // 4 bytes per value: the comparison fails closed on them, and may report a change.
          return;
        }

        const found = await changes(composed(a), composed(b));

        expect(found.length === 0).toBe(isSame);
      }),
    );
  });
});
