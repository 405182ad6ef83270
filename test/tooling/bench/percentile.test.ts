import { describe, expect, it } from "vitest";

import { ascending, percentile } from "../../../bench/percentile.js";

describe("bench/percentile", () => {
  it.each([
    { percent: 50, want: 2 },
    { percent: 51, want: 3 },
    { percent: 99, want: 4 },
    { percent: 100, want: 4 },
    { percent: 0, want: 1 },
  ])(
    "returns the nearest-rank sample for percentile $percent",
    ({ percent, want }) => {
      expect(percentile(ascending([4, 1, 3, 2]), percent)).toBe(want);
    },
  );

  it("returns NaN without samples", () => {
    expect(percentile([], 50)).toBeNaN();
  });
});
