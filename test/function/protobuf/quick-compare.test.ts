import { isDeepStrictEqual } from "node:util";

import { fromBinary, fromJson, toBinary, toJson } from "@bufbuild/protobuf";
import { StructSchema } from "@bufbuild/protobuf/wkt";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { QuickCompare } from "../../../src/function/protobuf/quick-compare.js";

// Few keys and values, so that two objects are often equal or nearly so.
const { object } = fc.letrec((tie) => ({
  object: fc.dictionary(fc.constantFrom("", "a", "b", "ab"), tie("value"), {
    noNullPrototype: true,
  }),
  value: fc.oneof(
    { maxDepth: 3 },
    fc.constantFrom(null, true, false, 0, 1, "", "a", "x".repeat(200)),
    fc.array(tie("value"), { maxLength: 2 }),
    tie("object"),
  ),
}));

const encode = (value) => toBinary(StructSchema, fromJson(StructSchema, value));

function compare(a: Uint8Array, b: Uint8Array) {
  const whole = ({ length }: Uint8Array) => ({ start: 0, end: length });
  return new QuickCompare().struct(a, whole(a), b, whole(b));
}

function withReversedKeys(value) {
  if (Array.isArray(value)) return value.map(withReversedKeys);
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(
    Object.entries(value)
      .reverse()
      .map(([key, member]) => [key, withReversedKeys(member)]),
  );
}

/** Returns null for bytes that the reference library rejects. */
function decode(bytes: Uint8Array) {
  try {
    return toJson(StructSchema, fromBinary(StructSchema, bytes));
  } catch {
    return null;
  }
}

describe("function/protobuf/quick-compare", () => {
  it("ignores the order of keys at any depth", async () => {
    await fc.assert(
      fc.property(object, (value) => {
        const reversed = encode(withReversedKeys(value));

        expect(compare(encode(value), reversed)).toBe("same");
      }),
    );
  });

  it("agrees with deep equality on standard encodings", async () => {
    await fc.assert(
      fc.property(object, object, (a, b) => {
        expect(compare(encode(a), encode(b))).toBe(
          isDeepStrictEqual(a, b) ? "same" : "different",
        );
      }),
    );
  });

  it("reports a corrupted encoding as equal only if it decodes to the same value", async () => {
    await fc.assert(
      fc.property(object, fc.nat(), fc.nat(255), (value, at, byte) => {
        const original = encode(value);
        const corrupted = encode(withReversedKeys(value));
        corrupted[at % corrupted.length] = byte;

        if (compare(original, corrupted) === "same")
          expect(decode(corrupted)).toEqual(value);
      }),
      { numRuns: fc.readConfigureGlobal().numRuns ?? 1000 },
    );
  });
});
