import { describe, expect, it } from "vitest";

import { isRuntimeTooOld } from "../../../../src/admission/manifest/compatibility.js";

describe("admission/manifest/compatibility", () => {
  it.each([
    { minRuntime: "0.3.0", want: false },
    { minRuntime: "0.99.0", want: false },
    { minRuntime: "1.0.0-rc.1", want: false },
    { minRuntime: "1.0.0", want: false },
    { minRuntime: "1.0.0+build", want: false },
    { minRuntime: "1.0.1-rc.1", want: true },
    { minRuntime: "1.0.1", want: true },
    { minRuntime: "1.1.0", want: true },
    { minRuntime: "10.0.0", want: true },
  ])(
    "isRuntimeTooOld is $want for minRuntime $minRuntime",
    ({ minRuntime, want }) => {
      expect(isRuntimeTooOld(minRuntime)).toBe(want);
    },
  );
});
