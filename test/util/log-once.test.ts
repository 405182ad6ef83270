import { describe, expect, it } from "vitest";

import { createLogOnce } from "../../src/util/log-once.js";

describe("util/log-once", () => {
  it("logs each key once", () => {
    const once = createLogOnce();

    const logged = ["a", "b", "a", "b"].map((key) => once.shouldLog(key));

    expect(logged).toEqual([true, true, false, false]);
    expect([once.shouldLog(), once.shouldLog()]).toEqual([true, false]);
  });

  it("logs again whenever the state changes", () => {
    const once = createLogOnce();

    const logged = ["x", "x", "y", "x"].map((to) => once.shouldLog("a", to));

    expect(logged).toEqual([true, false, true, true]);
  });

  it("logs a forgotten key again", () => {
    const once = createLogOnce();
    once.shouldLog("a");
    once.shouldLog("b");

    once.forget("a");

    expect([once.shouldLog("a"), once.shouldLog("b")]).toEqual([true, false]);
  });

  it("measures the repeat interval from the last logged occurrence", () => {
    let nowMs = 0;
    const once = createLogOnce({ afterMs: 100, nowMs: () => nowMs });

    const loggedAt = [0, 99, 100, 199, 200].filter((atMs) => {
      nowMs = atMs;
      return once.shouldLog("a");
    });

    expect(loggedAt).toEqual([0, 100, 200]);
  });

  it.each([
    { name: "many keys", count: 10_000, length: 1 },
    { name: "long keys", count: 20, length: 100_000 },
  ])("evicts the least recently seen key for $name", ({ count, length }) => {
    const once = createLogOnce();
    once.shouldLog("idle");
    once.shouldLog("active");

    for (let i = 0; i < count; i++) {
      once.shouldLog(String(i).padEnd(length));
      if (once.shouldLog("active")) expect.unreachable("evicted an active key");
    }

    expect(once.shouldLog("idle")).toBe(true);
  });
});
