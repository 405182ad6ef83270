import { describe, expect, it } from "vitest";

import type { Cedar } from "../../../src/admission/cedar/cedar.js";
import { createPreparsedPolicies } from "../../../src/admission/cedar/preparsed.js";

describe("admission/cedar/preparsed", () => {
  it("stores each policy under its own ID", () => {
    const { policies, kept } = open();

    const a = policies.keep("hash a", "text a");
    const b = policies.keep("hash b", "text b");

    expect(policies.idOf("hash a")).toBe(a);
    expect(policies.idOf("hash b")).toBe(b);
    expect(policies.idOf("hash c")).toBeUndefined();
    expect(kept).toEqual({ [a]: "text a", [b]: "text b" });
  });

  it("reuses the least recently used ID for the 17th policy", () => {
    const { policies, kept } = open();
    for (let n = 0; n < 16; n++) policies.keep(`hash ${n}`, `text ${n}`);
    policies.idOf("hash 0");
    policies.keep("hash 1", "text 1");

    const id = policies.keep("hash 16", "text 16");

    expect(Object.keys(kept)).toHaveLength(16);
    expect(kept[id]).toBe("text 16");
    expect(policies.idOf("hash 2")).toBeUndefined();
    for (const n of [0, 1, 3, 15, 16])
      expect(kept[policies.idOf(`hash ${n}`) ?? ""]).toBe(`text ${n}`);
  });

  it("keeps the same ID when a policy is stored again", () => {
    const { policies } = open();

    const first = policies.keep("hash a", "text a");

    expect(policies.keep("hash a", "text a")).toBe(first);
  });

  it("throws for a policy that does not parse, and does not store it", () => {
    const { policies } = open();

    expect(() => policies.keep("hash", "broken")).toThrow(
      "a validated policy failed to parse",
    );
    expect(policies.idOf("hash")).toBeUndefined();
  });
});

/** Creates the cache with a fake Cedar that records policy texts by ID. */
function open() {
  const kept: Record<string, unknown> = {};
  const preparsePolicySet: Cedar["preparsePolicySet"] = (
    id,
    { staticPolicies },
  ) => {
    if (staticPolicies === "broken") return { type: "failure", errors: [] };
    kept[id] = staticPolicies;
    return { type: "success" };
  };
  const policies = createPreparsedPolicies({ preparsePolicySet } as Cedar);
  return { policies, kept };
}
