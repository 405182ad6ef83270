import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { isMultiple } from "../../../src/admission/json-schema/decimal.js";

describe("admission/json-schema/decimal", () => {
  it.each([
    { value: 6, divisor: 3 },
    { value: -6, divisor: 3 },
    { value: 0, divisor: 3 },
    { value: -0, divisor: 0.5 },
    { value: 0.3, divisor: 0.1 },
    { value: 19.99, divisor: 0.01 },
    { value: 4.5, divisor: 1.5 },
    { value: 1e308, divisor: 0.5 },
    { value: 1.5e300, divisor: 1e299 },
    { value: 1, divisor: 5e-324 },
    { value: 7.5e-10, divisor: 2.5e-10 },
  ])("$value is a multiple of $divisor", ({ value, divisor }) => {
    expect(isMultiple(value, divisor)).toBe(true);
  });

  it.each([
    { value: 7, divisor: 3 },
    { value: 0.35, divisor: 0.1 },
    { value: 1, divisor: 1.5 },
    { value: 1e308, divisor: 0.123456789 },
    { value: 7.5e-10, divisor: 1e-9 },
  ])("$value is not a multiple of $divisor", ({ value, divisor }) => {
    expect(isMultiple(value, divisor)).toBe(false);
  });

  it("agrees with the % operator for integers", async () => {
    await fc.assert(
      fc.property(fc.integer(), fc.integer({ min: 1 }), (value, divisor) => {
        expect(isMultiple(value, divisor)).toBe(value % divisor === 0);
      }),
    );
  });
});
