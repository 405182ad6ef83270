import type { LookupAddress } from "node:dns";
import { describe, expect, it, vi } from "vitest";

import { createNames } from "../../../src/egress/names.js";
import { createDnsQueues } from "../../../src/util/dns.js";

/** A resolver that answers when it is told to. */
function scripted() {
  let nowMs = 0;
  const asked: string[] = [];
  const waiting = new Map<string, (found: readonly LookupAddress[]) => void>();
  const find = createNames(
    { nowMs: () => 0, monotonicMs: () => nowMs },
    (host) => {
      asked.push(host);
      return new Promise((resolve) => waiting.set(host, resolve));
    },
    // The pool size of the runtime image.
    createDnsQueues("8").module,
  );
  return {
    asked,
    find,
    async answer(host: string, afterMs: number) {
      await turn();
      nowMs += afterMs;
      waiting.get(host)?.([{ address: "93.184.215.14", family: 4 }]);
      await turn();
    },
  };
}

function turn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

describe("egress/names", () => {
  it("looks up one unknown name at a time, and quick ones beside it", async () => {
    const { answer, asked, find } = scripted();
    void find("quick");
    await answer("quick", 10);

    void find("slow");
    void find("unknown");
    const quick = find("quick");
    await answer("quick", 10);

    expect(await quick).toEqual(["93.184.215.14"]);
    expect(asked).toEqual(["quick", "quick", "slow"]);
    await answer("slow", 10);
    expect(asked).toEqual(["quick", "quick", "slow", "unknown"]);
  });

  it("asks once for everybody who waits for a name", async () => {
    const { answer, asked, find } = scripted();

    const both = [find("a"), find("a")];
    await answer("a", 10);

    expect(await Promise.all(both)).toHaveLength(2);
    expect(asked).toEqual(["a"]);
  });

  it("never uses stale addresses", async () => {
    const lookup = vi
      .fn()
      .mockResolvedValueOnce([{ address: "93.184.215.14", family: 4 }])
      .mockRejectedValue(Object.assign(new Error(), { code: "EAI_AGAIN" }));
    const find = createNames({ nowMs: () => 0, monotonicMs: () => 0 }, lookup);
    await find("a");

    await expect(find("a")).rejects.toMatchObject({ code: "EAI_AGAIN" });
  });

  it("does not look up for those who have gone", async () => {
    const { answer, asked, find } = scripted();
    void find("slow");
    const late = find("late");
    const refusal = expect(late).rejects.toMatchObject({
      outcome: "error",
      message: "other DNS lookups are slow",
    });

    await answer("slow", 10_001);

    await refusal;
    expect(asked).toEqual(["slow"]);
  });
});
