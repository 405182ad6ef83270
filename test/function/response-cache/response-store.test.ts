import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import { ResponseStore } from "../../../src/function/response-cache/response-store.js";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const BYTES = new Uint8Array(9_000);
/** Room for 100 entries. */
const MAX_BYTES = 1_010_000;

let store: ResponseStore;
let sizes: number[];
beforeEach(() => {
  vi.useFakeTimers();
  sizes = [];
  const clock = { nowMs: Date.now, monotonicMs: () => Date.now() };
  store = new ResponseStore(MAX_BYTES, clock, (bytes) => sizes.push(bytes));
});
afterEach(() => {
  vi.useRealTimers();
});

/** Returns whether the call was a hit. */
function call(
  xr: string,
  { observed = "", input = "", rest = "", ttlMs = MINUTE_MS } = {},
) {
  const hashes = { key: [xr, observed, input, rest].join(), observed, input };
  if (store.get(xr, hashes) !== null) return true;
  store.set(xr, hashes, { bytes: BYTES, ttlMs }, Date.now() + HOUR_MS);
  return false;
}

/** Simulates one poll interval. Returns the fraction of XRs for which `reconcile` reports a hit. */
function cycle(
  count: number,
  reconcile = (index: number) => call(`xr-${index}`),
  intervalMs = MINUTE_MS,
) {
  let hits = 0;
  for (let index = 0; index < count; index++) {
    if (reconcile(index)) hits++;
    vi.advanceTimersByTime(intervalMs / count);
  }
  return hits / count;
}

describe("ResponseStore", () => {
  it.each([1, 10])(
    "has a 50% hit rate for a working set twice the cache size, with a %i-minute poll interval",
    (minutes) => {
      const rates = Array.from({ length: 5 }, () =>
        cycle(200, undefined, minutes * MINUTE_MS),
      );

      expect(rates).toEqual([0, 0.5, 0.5, 0.5, 0.5]);
      expect(Math.max(...sizes)).toBeLessThanOrEqual(MAX_BYTES);
    },
  );

  it("keeps entries with a long TTL between their polls", () => {
    const poll = () =>
      cycle(
        200,
        (index) => call(`xr-${index}`, { ttlMs: 30 * MINUTE_MS }),
        30 * MINUTE_MS,
      );

    expect([poll(), poll()]).toEqual([0, 0.5]);
  });

  it.each([
    ["observed state", "observed"],
    ["request outside the observed state and Input", "rest"],
  ])(
    "is neither flushed nor filled by an XR whose %s changes constantly",
    (_name, part) => {
      let version = 0;
      const withChurn = (index: number) => {
        for (let count = 0; count < 5; count++) {
          const request = { [part]: `${version++}` };
          call("churning", request);
          call("churning", request);
        }
        return call(`xr-${index}`);
      };

      expect([cycle(90, withChurn), cycle(90, withChurn)]).toEqual([0, 1]);
    },
  );

  it("keeps the entries for every step and repeated call of an XR while other XRs overflow the cache", () => {
    const reconcile = () =>
      Array.from({ length: 60 }, (_, index) =>
        call("large", {
          input: `${Math.floor(index / 6)}`,
          rest: `${index % 6}`,
        }),
      );
    reconcile();

    cycle(500);
    cycle(500, (index) => call(`xr-${index}`, { observed: "edited" }));

    expect(reconcile()).not.toContain(false);
  });

  it("replaces the entries of edited XRs immediately when the cache is full", () => {
    cycle(100);
    const edited = () =>
      cycle(100, (index) => call(`xr-${index}`, { observed: "edited" }));

    expect([edited(), edited()]).toEqual([0, 1]);
  });

  it("reuses the space of deleted XRs for new XRs after 15 minutes", () => {
    cycle(100);

    const rates = Array.from({ length: 18 }, () =>
      cycle(100, (index) => call(`new-${index}`)),
    );

    expect(rates[13]).toBe(0);
    expect(rates[17]).toBe(1);
  });

  it("expires an entry at its maximum age, however often it is used", () => {
    call("xr");
    vi.advanceTimersByTime(HOUR_MS - 1);
    expect(call("xr")).toBe(true);

    vi.setSystemTime(Date.now() + 1);

    expect(call("xr")).toBe(false);
  });

  it("frees expired entries on a timer while idle, and then stops the timer", () => {
    cycle(10);

    vi.advanceTimersByTime(HOUR_MS + MINUTE_MS);

    expect(sizes.at(-1)).toBe(0);
    expect(vi.getTimerCount()).toBe(0);
  });

  it("refuses a response larger than the cache without evicting anything", () => {
    call("xr", { observed: "old" });
    call("xr", { observed: "new" });
    const huge = { bytes: new Uint8Array(MAX_BYTES), ttlMs: null };

    expect(
      store.set(
        "other",
        { key: "huge", observed: "", input: "" },
        huge,
        Infinity,
      ),
    ).toBe(false);
    expect(call("xr", { observed: "old" })).toBe(true);
  });
});

describe("ResponseStore tenants", () => {
  /** Returns the number of hits. */
  function poll(tenant, count) {
    return Array.from(
      { length: count },
      (_, index) => `${tenant}/${index}`,
    ).filter((xr) => {
      const hashes = { key: xr, observed: "", input: "" };
      if (store.get(xr, hashes) !== null) return true;
      store.set(
        xr,
        hashes,
        { bytes: BYTES, ttlMs: MINUTE_MS },
        Date.now() + HOUR_MS,
        tenant,
      );
      return false;
    }).length;
  }

  it.each([
    ["another tenant", "victim"],
    ["XRs without a tenant", null],
  ])(
    "evicts entries of a tenant that filled the cache to make room for %s",
    (_name, victim) => {
      poll("hostile", 500);
      poll(victim, 30);
      poll("hostile", 500);

      expect(poll(victim, 30)).toBe(30);
      expect(Math.max(...sizes)).toBeLessThanOrEqual(MAX_BYTES);
    },
  );

  it.each([1, 2, 3])(
    "keeps its entries when equal tenants with %i XRs each overflow the cache",
    (count) => {
      const tenants = Array.from(
        { length: 120 / count },
        (_, index) => `team-${100 + index}`,
      );
      const round = () =>
        tenants.reduce((hits, tenant) => hits + poll(tenant, count), 0);
      round();

      expect([round(), round()]).toEqual([100, 100]);
    },
  );

  it("two large tenants converge to half of the cache each", () => {
    for (let round = 0; round < 3; round++)
      for (const tenant of ["a", "b"]) poll(tenant, 200);

    expect([poll("a", 200), poll("b", 200)]).toEqual([50, 50]);
  });
});
