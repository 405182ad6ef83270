import { describe, expect, it } from "vitest";

import { evictionOrder } from "../../src/util/fair-share.js";

const entry = (name, users, size = 1, isEvictable = true) => ({
  name,
  users: new Set(users),
  size,
  isEvictable,
});
const order = (entries, adding) =>
  Array.from(evictionOrder(entries, adding), ({ name }) => name);

describe("evictionOrder", () => {
  it("starts with the least recently used entry of the tenant with the highest usage", () => {
    const entries = [
      entry("b1", ["b"], 3),
      entry("a1", ["a"], 2),
      entry("a2", ["a"], 2),
      entry("a3", ["a"], 2),
    ];

    expect(order(entries)).toEqual(["a1", "a2", "b1", "a3"]);
  });

  it("counts the entry that is being added towards its tenant's usage", () => {
    const entries = [entry("b1", ["b"], 3), entry("a1", ["a"], 1)];

    expect(order(entries, { tenant: "a", size: 5 })[0]).toBe("a1");
  });

  it("does not let a tenant get another tenant's entry evicted by also using it", () => {
    const entries = [
      entry("shared", ["victim", "a"]),
      entry("a1", ["a"], 2),
      entry("a2", ["a"], 2),
    ];

    expect(order(entries).at(-1)).toBe("shared");
  });

  it("evicts the platform's entries first only if it uses more than all tenants combined", () => {
    const tenants = [entry("a1", ["a"], 3), entry("b1", ["b"], 2)];

    expect(order([entry("p", [null], 5), ...tenants])[0]).toBe("a1");
    expect(order([entry("p", [null], 6), ...tenants])[0]).toBe("p");
  });

  it("skips entries that are not evictable", () => {
    expect(order([entry("a1", ["a"], 9, false), entry("b1", ["b"])])).toEqual([
      "b1",
    ]);
  });
});
