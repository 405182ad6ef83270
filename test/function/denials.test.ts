import { describe, expect, it } from "vitest";

import { requireFallbacks } from "../../src/function/denials.js";

describe("function/denials", () => {
  it("fails a run that continued after a denial, unless it has that fallback", () => {
    const denials = [{ feature: "http", isStrict: true, reason: "no rule" }];
    const run = { denials, hasSecrets: () => false, redact: (text) => text };

    expect(() => requireFallbacks(run, { fallbacks: ["files"] }, "a")).toThrow(
      /no rule.*add http to fallbacks/u,
    );
    expect(() =>
      requireFallbacks(run, { fallbacks: ["http"] }, "a"),
    ).not.toThrow();
    expect(() => requireFallbacks(run, null, "a")).toThrow(
      /add http to fallbacks in a new module manifest.*module push.*manifestURL.*manifestPath/u,
    );
  });

  it("redacts the denial of a run with secrets, and puts it only in the log", () => {
    const reason = "no rule for /bot/hunter2";
    const run = {
      denials: [
        { feature: "http", isStrict: true, reason, summary: "no rule" },
      ],
      hasSecrets: () => true,
      redact: (text) => text.replace("hunter2", "(redacted)"),
    };

    expect(() => requireFallbacks(run, null, "a")).toThrow(
      expect.objectContaining({
        message: expect.stringContaining("failed: no rule;"),
        detail: "no rule for /bot/(redacted)",
      }),
    );
  });
});
