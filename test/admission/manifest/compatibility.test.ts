import { describe, expect, it } from "vitest";

import { isRuntimeTooOld } from "../../../src/admission/manifest/compatibility.js";

describe("admission/manifest/compatibility", () => {
  it.each([
    { minRuntime: "1.0.1-rc.1" },
    { minRuntime: "1.0.1" },
    { minRuntime: "1.1.0" },
    { minRuntime: "10.0.0" },
  ])(
    "compatibility level 1.0.0 is too old for minRuntime $minRuntime",
    ({ minRuntime }) => {
      expect(isRuntimeTooOld(minRuntime)).toBe(true);
    },
  );

  it.each([
    { minRuntime: "0.3.0" },
    { minRuntime: "0.99.0" },
    { minRuntime: "1.0.0-rc.1" },
    { minRuntime: "1.0.0" },
    { minRuntime: "1.0.0+build" },
  ])(
    "compatibility level 1.0.0 satisfies minRuntime $minRuntime",
    ({ minRuntime }) => {
      expect(isRuntimeTooOld(minRuntime)).toBe(false);
    },
  );
});
