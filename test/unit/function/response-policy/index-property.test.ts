import { isDeepStrictEqual } from "node:util";

import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
import fc from "fast-check";
import { describe, expect, it } from "vitest";

import type {
  AnswerFence,
  DesiredChange,
} from "../../../../src/admission/index.js";
import { holdToFence } from "../../../../src/function/response-policy/index.js";
import { scanRequest } from "../../../../src/function/request.js";
import { decodeStruct } from "../../../../src/function/protobuf/struct.js";
import {
  bytesField,
  varintField,
} from "../../../../src/function/protobuf/wire.js";
import { concat } from "../fixtures.js";
import { join, structFields } from "../wire-parts.js";

type Json = null | boolean | number | string | Json[] | { [key: string]: Json };
type JsonObject = Record<string, Json>;

/** Says how the next thing is written, 0 to 1. */
type Dice = () => number;

const utf8 = new TextEncoder();
const text = (fieldNumber: number, value: string) =>
  bytesField(fieldNumber, utf8.encode(value));

/** The entries of a map as an encoder might write them: in any order, some twice, values first. */
function entries(
  fieldNumber: number,
  pairs: readonly (readonly [string, (dice: Dice) => Uint8Array])[],
  dice: Dice,
): Uint8Array[] {
  const order = pairs
    .map((pair) => ({ pair, at: dice() }))
    .sort((a, b) => a.at - b.at);
  return order.flatMap(({ pair: [key, value] }) => {
    const parts = [text(1, key), bytesField(2, value(dice))];
    if (dice() < 0.1) parts.reverse();
    const entry = bytesField(fieldNumber, concat(...parts));
    const replaced = bytesField(fieldNumber, text(1, key));
    return dice() < 0.05 ? [replaced, entry] : [entry];
  });
}

function struct(value: JsonObject, dice: Dice): Uint8Array {
  const pairs = Object.entries(value).map(
    ([key, each]) => [key, (d: Dice) => valueBytes(each, d)] as const,
  );
  return concat(...entries(1, pairs, dice));
}

function valueBytes(value: Json, dice: Dice): Uint8Array {
  if (value === null)
    return dice() < 0.2 ? new Uint8Array() : varintField(1, 0);
  if (typeof value === "boolean") return varintField(4, value ? 1 : 0);
  if (typeof value === "string") return text(3, value);
  if (typeof value === "number")
    return new BinaryWriter().tag(2, WireType.Bit64).double(value).finish();
  if (!Array.isArray(value)) return inPieces(5, struct(value, dice), dice);
  const items = value.map((item) => bytesField(1, valueBytes(item, dice)));
  return bytesField(6, concat(...items));
}

/** A message, now and then in two pieces, the second of them empty. */
function inPieces(fieldNumber: number, whole: Uint8Array, dice: Dice) {
  const piece = bytesField(fieldNumber, whole);
  const isSplit = dice() < 0.05;
  return isSplit
    ? concat(piece, bytesField(fieldNumber, new Uint8Array()))
    : piece;
}

interface Resource {
  readonly body: JsonObject;
  readonly details: Readonly<Record<string, string>>;
  readonly ready: number;
}

function resource({ body, details, ready }: Resource, dice: Dice): Uint8Array {
  const pairs = Object.entries(details).map(
    ([key, value]) => [key, () => utf8.encode(value)] as const,
  );
  const fields = [
    inPieces(1, struct(body, dice), dice),
    concat(...entries(2, pairs, dice)),
    ...(ready === 0 && dice() < 0.5 ? [] : [varintField(3, ready)]),
  ];
  return concat(...(dice() < 0.2 ? fields.reverse() : fields));
}

function state(resources: Readonly<Record<string, Resource>>, dice: Dice) {
  const pairs = Object.entries(resources).map(
    ([name, each]) => [name, (d: Dice) => resource(each, d)] as const,
  );
  return concat(...entries(2, pairs, dice));
}

/** What a module changed that was asked with `before` and answered `after`. */
async function changes(
  before: Uint8Array,
  after: Uint8Array,
): Promise<readonly DesiredChange[]> {
  let found: readonly DesiredChange[] = [];
  const fence: AnswerFence = {
    judges: (action) => action === "composeResource",
    admitRequired: () => Promise.resolve(),
    admitChanges(changed) {
      found = changed;
      return Promise.resolve();
    },
  };
  const answer = {
    bytes: bytesField(2, after),
    request: scanRequest(bytesField(3, before)),
    isFatal: false,
    module: "Path a.wasm",
  };
  await holdToFence(answer, fence);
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

/** Two ways to write things; 0.5 writes them as most encoders do. */
const dice = fc.infiniteStream(fc.double({ min: 0, max: 1, noNaN: true }));
const rolling = (rolls: Iterator<number>): Dice => {
  return () => Number(rolls.next().value);
};

describe("function/response-policy, whatever a desired state is", () => {
  it("finds no change in one that is written differently", async () => {
    await fc.assert(
      fc.asyncProperty(anyResources, dice, dice, async (resources, a, b) => {
        const before = state(resources, rolling(a));
        const after = state(resources, rolling(b));

        expect(await changes(before, after)).toEqual([]);
      }),
    );
  });

  it("finds exactly the resources that mean something else", async () => {
    await fc.assert(
      fc.asyncProperty(
        anyResources,
        anyResources,
        dice,
        async (before, after, rolls) => {
          const roll = rolling(rolls);
          const names = new Set([
            ...Object.keys(before),
            ...Object.keys(after),
          ]);
          const different = [...names]
            .filter((name) => !isDeepStrictEqual(before[name], after[name]))
            .sort();

          const found = await changes(state(before, roll), state(after, roll));

          expect([...new Set(found.map(({ name }) => name))]).toEqual(
            different,
          );
        },
      ),
    );
  });

  it("sees two bodies as a decoder does, with all that it puts up with", async () => {
    const rules = { subject: "a", maxDepth: 100, maxValues: 100_000 };
    const decoded = (bytes: Uint8Array) =>
      decodeStruct(bytes, [{ start: 0, end: bytes.length }], rules);
    const composed = (body: Uint8Array) =>
      bytesField(2, concat(text(1, "x"), bytesField(2, bytesField(1, body))));
    await fc.assert(
      fc.asyncProperty(structFields, structFields, dice, async (...given) => {
        const [one, other, rolls] = given;
        const a = join(one).wire;
        let b = join(other).wire;
        const roll = rolling(rolls);
        let isSame: boolean;
        try {
          if (roll() < 0.5) b = struct(decoded(a) as JsonObject, roll);
          isSame = isDeepStrictEqual(decoded(a), decoded(b));
        } catch {
          // NaN, for example: it is no JSON, so nobody can say that it is the same.
          return;
        }

        const found = await changes(composed(a), composed(b));

        expect(found.length === 0).toBe(isSame);
      }),
    );
  });
});
