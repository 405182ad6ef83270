import { describe, expect, it } from "vitest";

import { formatUs, checkTarget } from "../../../bench/table.js";

describe("bench/table", () => {
  it.each([
    {
      outcome: "meets the target",
      name: "at an upper limit",
      figure: 1.5,
      kind: "at-most",
      want: "≤ 1.5 × echo: met",
    },
    {
      outcome: "misses the target",
      name: "above an upper limit",
      figure: 1.51,
      kind: "at-most",
      want: "≤ 1.5 × echo: missed",
    },
    {
      outcome: "meets the target",
      name: "at a lower limit",
      figure: 1.5,
      kind: "at-least",
      want: "≥ 1.5 × echo: met",
    },
    {
      outcome: "misses the target",
      name: "below a lower limit",
      figure: 1.49,
      kind: "at-least",
      want: "≥ 1.5 × echo: missed",
    },
    {
      outcome: "misses an upper limit",
      name: "of NaN",
      figure: NaN,
      kind: "at-most",
      want: "≤ 1.5 × echo: missed",
    },
    {
      outcome: "misses a lower limit",
      name: "of NaN",
      figure: NaN,
      kind: "at-least",
      want: "≥ 1.5 × echo: missed",
    },
  ] as const)("a figure $name $outcome", ({ figure, kind, want }) => {
    expect(checkTarget(figure, { kind, limit: 1.5, unit: "× echo" })).toBe(
      want,
    );
  });

  it.each([
    { us: 0, want: "0 µs" },
    { us: 87.4, want: "87 µs" },
    { us: 4210, want: "4.21 ms" },
    { us: 43_210, want: "43.2 ms" },
    { us: 432_100, want: "432 ms" },
    { us: 43_000_000, want: "43.0 s" },
    { us: -7_669, want: "-7.67 ms" },
    { us: NaN, want: "–" },
  ])("formats $us µs as $want", ({ us, want }) => {
    expect(formatUs(us)).toBe(want);
  });
});
