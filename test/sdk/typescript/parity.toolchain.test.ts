import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { collate } from "../../../sdk/typescript/guest/parity/collation.js";
import { timsort } from "../../../sdk/typescript/guest/parity/timsort.js";

/** conversion.toolchain.test.ts checks that a module uses these functions. */
describe("sdk/typescript/parity: algorithms that must match Node.js", () => {
  const COMPARATORS = [
    (a, b) => a - b,
    (a, b) => (a > b ? 1 : -1),
    (a, b) => (a < b ? -1 : 1),
    (a, b) => a > b,
    (a, b) => (a === b ? NaN : b - a),
    // Not transitive, so galloping finds results that a consistent order cannot have.
    (a, b) => ((a * 31 + b) % 23 === 0 ? b - a : a - b),
  ];
  /** Ascending, descending and constant stretches, which make TimSort merge runs and gallop. */
  const stretch = fc
    .tuple(fc.nat(300), fc.integer({ min: -2, max: 2 }), fc.nat(150))
    .map(([first, slope, length]) =>
      Array.from({ length }, (_, index) => first + slope * index),
    );
  const noise = fc.array(fc.nat(40), { maxLength: 200, size: "max" });
  const keys = fc
    .array(fc.oneof(stretch, noise), { maxLength: 20, size: "max" })
    .map((parts) => parts.flat());

  it("timsort makes the same comparisons, and returns the same order", async () => {
    await fc.assert(
      fc.property(
        fc.oneof(keys, noise),
        fc.constantFrom(...COMPARATORS),
        (values, compare) => {
          const trace = (sort) => {
            const calls = [];
            const indexes = [...values.keys()];
            sort(indexes, (a, b) => {
              calls.push(a, b);
              return compare(values[a], values[b]);
            });
            return `${indexes.join()} after ${calls.join()}`;
          };

          return trace(timsort) === trace((items, by) => items.sort(by));
        },
      ),
      { numRuns: fc.readConfigureGlobal().numRuns ?? 500 },
    );
  });

  it("collate orders ASCII as localeCompare does", async () => {
    const ascii = Array.from({ length: 0x80 }, (_, code) =>
      String.fromCharCode(code),
    );
    const short = fc.string({ unit: fc.constantFrom(..."aAbB-_./1\0") });
    const isSame = (a, b) => collate(a, b) === a.localeCompare(b, "en");

    expect(ascii.filter((a) => !ascii.every((b) => isSame(a, b)))).toEqual([]);
    await fc.assert(
      fc.property(short, short, (a, b) =>
        [b, a.toLowerCase() + b, a.toUpperCase()].every((c) => isSame(a, c)),
      ),
    );
  });
});
