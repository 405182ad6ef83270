import { describe, expect, it } from "vitest";

import { requireFallbacks } from "../../src/function/denials.js";

describe("function/denials", () => {
  it("fails a run that continued after a denial, unless it has that fallback", () => {
    const denials = [{ feature: "http", isStrict: true, reason: "no rule" }];
    const run = { denials, hasSecrets: () => false, redact: (text) => text };

    expect(() => requireFallbacks(run, ["files"], "a")).toThrow(
      /no rule.*add http to fallbacks/u,
    );
    expect(() => requireFallbacks(run, ["http"], "a")).not.toThrow();
  });
});
