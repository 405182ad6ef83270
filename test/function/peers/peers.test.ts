import * as fc from "fast-check";
import { describe, expect, it, onTestFinished, vi } from "vitest";

import { inCopyOrder } from "../../../src/function/peers/copy-order.js";
import { copyFromPeers } from "../../../src/function/peers/copy.js";
import { reportUnresolvedPeers } from "../../../src/function/peers/discovery.js";
import {
  parseIndex,
  parseRecords,
} from "../../../src/function/peers/protocol.js";
import { noMetrics } from "../../../src/runtime/noop.js";
import { recordingLogger } from "../../support/output/recorded-log.js";

const NOW_MS = 10_000_000;
const clock = { nowMs: () => NOW_MS, monotonicMs: () => NOW_MS };

describe("peers: copy order", () => {
  /**
   * Each module is `[name, tenant, milliseconds since its last use]`. An undefined tenant means
   * that it is not in use.
   */
  function order(...modules) {
    const files = modules.map(([name, tenant, ageMs]) => ({
      name,
      digest: name,
      sizeBytes: 100,
      modifiedAtMs: tenant === undefined ? NOW_MS - ageMs : NOW_MS,
    }));
    const uses = modules
      .filter(([, tenant]) => tenant !== undefined)
      .map(([digest, tenant, ageMs]) => ({
        digest,
        tenant,
        atMs: NOW_MS - ageMs,
      }));
    return inCopyOrder(files, () => uses, clock).map(({ name }) => name);
  }

  it("puts modules in use first, the most recent first", () => {
    expect(
      order(
        ["old", undefined, 900],
        ["b", null, 20],
        ["new", undefined, 1],
        ["a", null, 10],
      ),
    ).toEqual(["a", "b", "new", "old"]);
  });

  it("does not let a tenant with many recent modules crowd out other tenants", () => {
    const flood = Array.from({ length: 30 }, (_, i) => [`x${i}`, "noisy", i]);

    const names = order(...flood, ["p", null, 900], ["q", "quiet", 800]);

    expect(names.slice(0, 3).sort()).toEqual(["p", "q", "x0"]);
  });
});

describe("peers: DNS", () => {
  async function copyWith(lookup, msPerAttempt = 10_000) {
    let nowMs = 0;
    const stepping = { ...clock, monotonicMs: () => (nowMs += msPerAttempt) };
    const { lines, logger } = recordingLogger();
    await copyFromPeers({
      lookup,
      logger,
      clock: stepping,
      metrics: noMetrics,
      quota: null,
      peers: [{ host: "function-wasm.crossplane-system.svc", port: 9444 }],
      key: Buffer.alloc(32),
      timeoutMs: 600_000,
      signal: new AbortController().signal,
      files: { list: async () => [] },
      downloads: { blobs: { list: async () => [] } },
    });
    return lines;
  }

  it("does not wait, retry or warn when the Service has no ready pods", async () => {
    let lookups = 0;

    const lines = await copyWith(async () => {
      lookups += 1;
      throw Object.assign(new Error("not found"), { code: "ENOTFOUND" });
    });

    expect(lookups).toBe(1);
    expect(lines).toMatchObject([{ level: "info", fields: { peers: 0 } }]);
  });

  it("reports a name that never resolves, but not that of the first pod's Service", async () => {
    vi.useFakeTimers();
    onTestFinished(() => void vi.useRealTimers());
    const { lines, logger } = recordingLogger();
    const metrics = { peerUnreachable: vi.fn() };
    const publishedAtMs = Date.now() + 35_000;

    reportUnresolvedPeers({
      logger,
      metrics,
      signal: new AbortController().signal,
      peers: ["right", "wrong"].map((host) => ({ host, port: 9444 })),
      async lookup(host) {
        if (host === "right" && Date.now() > publishedAtMs)
          return [{ address: "127.0.0.1" }];
        throw Object.assign(new Error("not found"), { code: "ENOTFOUND" });
      },
    });
    await vi.runAllTimersAsync();

    expect(lines).toMatchObject([{ level: "warn", fields: { peer: "wrong" } }]);
    expect(metrics.peerUnreachable).toHaveBeenCalledOnce();
  });

  it("retries a temporary DNS failure for 10 s, and warns once", async () => {
    let lookups = 0;

    const lines = await copyWith(async () => {
      lookups += 1;
      throw Object.assign(new Error("try again"), { code: "EAI_AGAIN" });
    }, 5_000);

    expect(lookups).toBe(2);
    expect(lines).toMatchObject([{ level: "warn" }, { level: "info" }]);
  });

  it("gives up on a lookup that hangs", async () => {
    const [warning] = await copyWith(() => new Promise(() => undefined));

    expect(warning.fields.reason).toContain("DNS lookup timed out");
  });
});

const EMPTY_INDEX = {
  compatibilityHash: "h",
  files: [],
  blobs: [],
  selection: "all",
};

describe("peers: index", () => {
  const name = fc.stringMatching(/^sha256-[0-9a-f]{64}(\.snapshot)?$/u);
  const entry = fc.record({ name, sizeBytes: fc.nat(), ageMs: fc.nat() });
  const indexOf = (files: unknown) => JSON.stringify({ ...EMPTY_INDEX, files });

  it("parses every valid index", async () => {
    await fc.assert(
      fc.property(fc.array(entry), (files) => {
        expect(parseIndex(indexOf(files)).files).toMatchObject(files);
      }),
    );
  });

  it("accepts only safe file names and sizes from arbitrary entries", async () => {
    const odd = fc.record({
      name: fc.oneof(
        fc.jsonValue(),
        fc.tuple(fc.string(), name, fc.string()).map((all) => all.join("")),
        name,
      ),
      sizeBytes: fc.oneof(fc.jsonValue(), fc.integer()),
      ageMs: fc.nat(),
    });
    await fc.assert(
      fc.property(fc.oneof(odd, fc.jsonValue()), (file) => {
        let parsed;
        try {
          [parsed] = parseIndex(indexOf([file])).files;
        } catch (error) {
          expect(error.message).toBe("its index is malformed");
          return;
        }
        expect(parsed.name).toMatch(/^sha256-[0-9a-z.-]+$/u);
        expect(parsed.sizeBytes).toBeGreaterThanOrEqual(0);
      }),
    );
  });
});

describe("peers: records", () => {
  it("returns well-formed records from any response, or rejects it", async () => {
    const record = fc.record({
      name: fc.string(),
      ageMs: fc.nat(),
      content: fc.base64String(),
    });
    const odd = fc.record({
      name: fc.jsonValue(),
      ageMs: fc.jsonValue(),
      content: fc.jsonValue(),
    });
    await fc.assert(
      fc.property(
        fc.array(record),
        fc.oneof(odd, fc.jsonValue()),
        (valid, other) => {
          expect(parseRecords(JSON.stringify(valid))).toEqual(valid);
          let parsed;
          try {
            [parsed] = parseRecords(JSON.stringify([other]));
          } catch (error) {
            expect(error.message).toBe("its records are malformed");
            return;
          }
          expect(parsed).toEqual({
            name: expect.any(String),
            ageMs: expect.toSatisfy((age) => age >= 0),
            content: expect.any(String),
          });
        },
      ),
    );
  });
});

describe("peers: malformed responses", () => {
  it.each([
    null,
    ...Object.keys(EMPTY_INDEX).map((key) => ({ ...EMPTY_INDEX, [key]: null })),
  ])("refuses the index %j", (index) => {
    expect(() => parseIndex(JSON.stringify(index))).toThrow("malformed");
  });

  it.each([
    "{}",
    '[{"name": "a", "content": 1, "ageMs": 0}]',
    '[{"name": "a", "content": "", "ageMs": -1}]',
  ])("refuses the records %s", (text) => {
    expect(() => parseRecords(text)).toThrow("malformed");
  });
});
