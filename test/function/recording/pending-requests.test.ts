import { describe, expect, it, vi } from "vitest";

import { CpuBudget } from "../../../src/function/recording/cpu-budget.js";
import {
  PendingRequests,
  type Priority,
} from "../../../src/function/recording/pending-requests.js";

function queueOf(maxBytes: number) {
  const pending = new PendingRequests<number>(maxBytes);
  const discarded = vi.fn();
  let now = 0;
  const put = (priority: Priority, key: string, bytes: number) =>
    pending.put(
      priority,
      { key, bytes, queuedAtMs: ++now, value: now },
      discarded,
    );
  return { pending, discarded, put };
}

describe("the recorder's queue", () => {
  it("replaces a key's value and keeps its queue position", () => {
    const { discarded, pending, put } = queueOf(100);

    expect([
      put("urgent", "a", 60),
      put("urgent", "b", 10),
      put("urgent", "a", 90),
    ]).toEqual(["queued", "queued", "replaced"]);
    expect(pending.first("urgent")).toMatchObject({
      key: "a",
      value: 3,
      queuedAtMs: 1,
    });
    expect(discarded).toHaveBeenCalledOnce();
    expect(put("urgent", "c", 1)).toBe("full");
    pending.delete("urgent", "a");
    expect(put("urgent", "c", 90)).toBe("queued");
  });

  it("limits refresh requests to 25% of the memory, and discards them to make room for urgent requests", () => {
    const { pending, put } = queueOf(100);

    expect(["a", "b", "c"].map((key) => put("refresh", key, 10))).toEqual([
      "queued",
      "queued",
      "full",
    ]);
    expect(put("urgent", "d", 85)).toBe("queued");
    expect(pending.first("refresh")?.key).toBe("b");
    expect(put("refresh", "e", 10)).toBe("full");
  });

  it("moves a key to the other queue when its priority changes", () => {
    const { pending, put } = queueOf(100);

    put("refresh", "a", 10);
    put("urgent", "a", 10);

    expect(pending.first("refresh")).toBeUndefined();
  });
});

describe("the recorder's CPU budget", () => {
  it("allows an initial burst, then limits work to its CPU share", () => {
    let now = 0;
    const budget = new CpuBudget(0.01, 100, {
      monotonicMs: () => now,
      nowMs: () => now,
    });

    budget.spend(100);
    expect(budget.waitMs()).toBe(0);
    budget.spend(20);
    expect(budget.waitMs()).toBe(2_000);
    now = 1_000_000;
    expect(budget.waitMs()).toBe(0);
    budget.spend(101);
    expect(budget.waitMs()).toBe(100);
  });
});
