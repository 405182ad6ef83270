import type { LookupAddress } from "node:dns";
import { describe, expect, it, vi } from "vitest";

import { createEgressResolver } from "../../../src/egress/connections/dns.js";
import { createDnsQueues } from "../../../src/util/dns.js";

/** A resolver whose lookups the test completes manually. */
function scripted() {
  let nowMs = 0;
  const lookups: string[] = [];
  const waiting = new Map<string, (found: readonly LookupAddress[]) => void>();
  const find = createEgressResolver(
    { nowMs: () => 0, monotonicMs: () => nowMs },
    (host) => {
      lookups.push(host);
      return new Promise((resolve) => waiting.set(host, resolve));
    },
    // The pool size of the runtime image.
    createDnsQueues("8").module,
  );
  return {
    lookups,
    find,
    async complete(host: string, afterMs: number) {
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

describe("egress/dns", () => {
  it("looks up new hostnames one at a time, without delaying hostnames known to resolve quickly", async () => {
    const { complete, lookups, find } = scripted();
    void find("quick");
    await complete("quick", 10);

    void find("slow");
    void find("unknown");
    const quick = find("quick");
    await complete("quick", 10);

    expect(await quick).toEqual(["93.184.215.14"]);
    expect(lookups).toEqual(["quick", "quick", "slow"]);
    await complete("slow", 10);
    expect(lookups).toEqual(["quick", "quick", "slow", "unknown"]);
  });

  it("merges concurrent lookups of one hostname", async () => {
    const { complete, lookups, find } = scripted();

    const both = [find("a"), find("a")];
    await complete("a", 10);

    expect(await Promise.all(both)).toHaveLength(2);
    expect(lookups).toEqual(["a"]);
  });

  it("never uses stale addresses", async () => {
    const lookup = vi
      .fn()
      .mockResolvedValueOnce([{ address: "93.184.215.14", family: 4 }])
      .mockRejectedValue(Object.assign(new Error(), { code: "EAI_AGAIN" }));
    const find = createEgressResolver(
      { nowMs: () => 0, monotonicMs: () => 0 },
      lookup,
    );
    await find("a");

    await expect(find("a")).rejects.toMatchObject({ code: "EAI_AGAIN" });
  });

  it("skips a lookup that timed out in the queue", async () => {
    const { complete, lookups, find } = scripted();
    void find("slow");
    const late = find("late");
    const refusal = expect(late).rejects.toMatchObject({
      outcome: "error",
      message: "other DNS lookups are slow",
    });

    await complete("slow", 10_001);

    await refusal;
    expect(lookups).toEqual(["slow"]);
  });
});
