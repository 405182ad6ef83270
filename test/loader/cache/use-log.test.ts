import { describe, expect, it } from "vitest";
import { createUseLog } from "../../../src/loader/cache/use-log.js";
import { manualClock } from "../store/fixtures.js";
import { sha256 } from "../../support/digest.js";

const usedSince = (log, atMs) =>
  Array.from(log.usesSince(atMs), ({ digest }) => digest);

describe("loader/cache/use-log", () => {
  it("returns the digests used at or after a given time", () => {
    const clock = manualClock();
    const log = createUseLog(clock);
    const a = sha256("a");
    const b = sha256("b");
    const c = sha256("c");

    log.used(a);
    log.used(b);
    clock.advance(10_000);
    log.used(c);
    log.used(a);

    expect(new Set(usedSince(log, 0))).toEqual(new Set([a, b, c]));
    expect(new Set(usedSince(log, 1))).toEqual(new Set([a, c]));
    expect(new Set(usedSince(log, 10_000))).toEqual(new Set([a, c]));
    expect([...usedSince(log, 10_001)]).toEqual([]);
    clock.advance(1);
    log.used(a);
    expect([...usedSince(log, 10_001)]).toEqual([a]);
  });

  it("evicts the least recently used digest beyond 10,000 entries", () => {
    const clock = manualClock();
    const log = createUseLog(clock);
    const oldest = sha256("oldest");
    log.used(oldest);
    const others = Array.from({ length: 9_999 }, (_, i) => sha256(`${i}`));
    for (const digest of others) log.used(digest);
    expect([...usedSince(log, 0)]).toHaveLength(10_000);

    log.used(oldest);
    log.used(sha256("one more"));

    const left = new Set(usedSince(log, 0));
    expect(left.size).toBe(10_000);
    expect(left.has(oldest)).toBe(true);
    expect(left.has(sha256("0"))).toBe(false);
  });
});
