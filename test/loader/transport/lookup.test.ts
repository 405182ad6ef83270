import type { LookupAddress } from "node:dns";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { createCachingResolver } from "../../../src/loader/transport/lookup.js";
import { manualClock } from "../store/fixtures.js";
import { createDnsQueues } from "../../../src/util/dns.js";

const ONE = [{ address: "192.0.2.1", family: 4 }];
const TWO = [...ONE, { address: "2001:db8::2", family: 6 }];

describe("loader/transport/lookup", () => {
  it("returns all addresses or only the first, depending on `all`", async () => {
    const { resolveHost } = scriptedLookups(() => Promise.resolve(TWO));

    expect(await resolveHost("h.test")).toEqual(TWO);
    expect(await resolveHost("h.test", false)).toEqual(ONE);
  });

  it("propagates a lookup error", async () => {
    const { resolveHost } = scriptedLookups(() =>
      Promise.reject(failure("ENOTFOUND")),
    );

    await expect(resolveHost("h.test")).rejects.toMatchObject({
      code: "ENOTFOUND",
    });
  });

  it("uses the system resolver by default", async () => {
    const { lookup } = createCachingResolver(manualClock());

    const address = await new Promise((resolve) => {
      lookup("localhost", { family: 4 }, (_, found) => resolve(found));
    });

    expect(address).toBe("127.0.0.1");
  });

  it("shares one lookup between concurrent callers", async () => {
    const { resolveHost, queried, complete } = manualLookups();

    const both = Promise.all([resolveHost("h.test"), resolveHost("h.test")]);
    await complete("h.test", ONE);

    expect(await both).toEqual([ONE, ONE]);
    expect(queried).toEqual(["h.test"]);
  });

  it("does not queue a host that resolved quickly behind slow lookups", async () => {
    const { resolveHost, queried, complete } = manualLookups();
    const first = resolveHost("good.test");
    await complete("good.test", ONE);
    await first;
    const slow = ["a", "b", "c"].map((name) =>
      resolveHost(`${name}.evil.test`),
    );

    const again = resolveHost("good.test");
    await complete("good.test", TWO);

    expect(await again).toEqual(TWO);
    expect(queried.toSorted()).toEqual([
      "a.evil.test",
      "good.test",
      "good.test",
    ]);
    for (const name of ["a", "b", "c"])
      await complete(`${name}.evil.test`, ONE);
    await Promise.all(slow);
  });

  it("queues a host whose last lookup was slow", async () => {
    const { resolveHost, queried, complete, clock } = manualLookups();
    const first = resolveHost("h.test");
    await vi.waitFor(() => expect(queried).toHaveLength(1));
    clock.advance(1_000);
    await complete("h.test", ONE);
    await first;
    const slow = resolveHost("a.evil.test");

    const again = resolveHost("h.test");

    await vi.waitFor(() => expect(queried).toHaveLength(2));
    await new Promise((resolve) => setImmediate(resolve));
    expect(queried).toEqual(["h.test", "a.evil.test"]);
    await complete("a.evil.test", ONE);
    await slow;
    await complete("h.test", ONE);
    await again;
  });

  it("drops a lookup that was queued for more than 4 s", async () => {
    const { resolveHost, queried, complete, clock } = manualLookups();
    const slow = resolveHost("a.evil.test");
    const late = expect(resolveHost("h.test")).rejects.toMatchObject({
      code: "EAI_AGAIN",
    });
    await vi.waitFor(() => expect(queried).toHaveLength(1));
    clock.advance(4_001);

    await complete("a.evil.test", ONE);

    await slow;
    await late;
    expect(queried).toEqual(["a.evil.test"]);
  });

  describe("for a host resolved in the last ten minutes", () => {
    it("returns the cached addresses when DNS takes more than 500 ms", async () => {
      const { resolveHost, complete, clock } = manualLookups();
      const first = resolveHost("h.test");
      await complete("h.test", ONE);
      await first;
      clock.advance(599_999);

      vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
      onTestFinished(() => void vi.useRealTimers());
      const resolved = vi.fn();

      void resolveHost("h.test").then(resolved);

      await vi.advanceTimersByTimeAsync(499);
      expect(resolved).not.toHaveBeenCalled();
      await vi.advanceTimersByTimeAsync(1);
      expect(resolved).toHaveBeenCalledWith(ONE);
      // The late response only updates the cache for the next caller.
      await complete("h.test", TWO);
      await new Promise((resolve) => setImmediate(resolve));
      const next = resolveHost("h.test");
      await vi.advanceTimersByTimeAsync(500);
      expect(await next).toEqual(TWO);
    });

    it("returns the cached addresses on EAI_AGAIN", async () => {
      const { resolveHost } = scriptedLookups(
        () => Promise.resolve(ONE),
        () => Promise.reject(failure("EAI_AGAIN")),
      );
      await resolveHost("h.test");

      expect(await resolveHost("h.test")).toEqual(ONE);
    });

    it("evicts the cached addresses on ENOTFOUND", async () => {
      const { resolveHost } = scriptedLookups(
        () => Promise.resolve(ONE),
        () => Promise.reject(failure("ENOTFOUND")),
        () => Promise.reject(failure("EAI_AGAIN")),
      );
      await resolveHost("h.test");

      await expect(resolveHost("h.test")).rejects.toMatchObject({
        code: "ENOTFOUND",
      });
      await expect(resolveHost("h.test")).rejects.toMatchObject({
        code: "EAI_AGAIN",
      });
    });
  });

  it("does not use cached addresses that are ten minutes old", async () => {
    const { resolveHost, clock } = scriptedLookups(
      () => Promise.resolve(ONE),
      () => Promise.reject(failure("EAI_AGAIN")),
    );
    await resolveHost("h.test");
    clock.advance(600_000);

    await expect(resolveHost("h.test")).rejects.toMatchObject({
      code: "EAI_AGAIN",
    });
  });
});

type Find = () => Promise<readonly LookupAddress[]>;

/** @param script the result of each lookup, in order; the last entry repeats */
function scriptedLookups(...script: readonly Find[]) {
  let calls = 0;
  return setUpResolver(() => {
    const find = script[Math.min(calls, script.length - 1)];
    calls += 1;
    return find === undefined ? Promise.resolve([]) : find();
  });
}

/** Lookups that stay pending until the test completes them. */
function manualLookups() {
  const queried: string[] = [];
  const waiting = new Map<string, (found: readonly LookupAddress[]) => void>();
  const lookup = setUpResolver((host) => {
    queried.push(host);
    return new Promise((resolve) => waiting.set(host, resolve));
  });
  return {
    ...lookup,
    queried,
    /** Waits until the lookup of `host` has started, then completes it. */
    complete: async (host: string, found: readonly LookupAddress[]) => {
      await vi.waitFor(() => expect([...waiting.keys()]).toContain(host));
      waiting.get(host)?.(found);
      waiting.delete(host);
    },
  };
}

function setUpResolver(
  find: (host: string) => Promise<readonly LookupAddress[]>,
) {
  const clock = manualClock();
  const { lookup } = createCachingResolver(
    clock,
    find,
    createDnsQueues().registry,
  );
  const resolveHost = (host: string, all = true): Promise<LookupAddress[]> =>
    new Promise((resolve, reject) => {
      lookup(host, { all }, (error, found, family) => {
        if (error !== null) reject(error);
        else if (typeof found === "string")
          resolve([{ address: found, family: family ?? 0 }]);
        else resolve(found);
      });
    });
  return { resolveHost, clock };
}

function failure(code: string): Error {
  return Object.assign(new Error(code), { code });
}
