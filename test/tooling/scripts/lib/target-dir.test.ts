import { describe, expect, it } from "vitest";

import { cargoEnv } from "../../../../scripts/lib/target-dir.mjs";

describe("scripts/lib/target-dir", () => {
  it.each([
    { platform: "darwin", want: "none" },
    { platform: "linux", want: undefined },
  ])("overrides stripping on $platform with $want", ({ platform, want }) => {
    const env = cargoEnv({ platform, root: "/clone", env: { HOME: "/home" } });

    expect(env["CARGO_PROFILE_RELEASE_STRIP"]).toBe(want);
  });
});
