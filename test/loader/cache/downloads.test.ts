import { describe, expect, it, vi } from "vitest";

import { createDownloads } from "../../../src/loader/cache/downloads.js";
import { createUseLog } from "../../../src/loader/cache/use-log.js";
import { clock, tenantScope } from "../../support/engine.js";
import { digestOf, settle } from "../../engine/fixtures.js";
import { recordingMetrics } from "../../function/fixtures.js";
import { manualClock } from "../store/fixtures.js";

function open(quota = null) {
  return createDownloads(quota, createUseLog(clock), clock, recordingMetrics());
}

describe("downloads", () => {
  it("starts a tenant's download even when many other tenants' downloads have stalled", async () => {
    const downloads = open();
    const started = [];
    const stall = (tenant) =>
      downloads.run(digestOf(0), 0, tenantScope(tenant), () => {
        started.push(tenant);
        return new Promise(() => undefined);
      });
    for (let tenant = 0; tenant < 20; tenant++)
      for (let index = 0; index < 5; index++) void stall(`t${tenant}`);

    void stall("victim");
    void stall(null);
    await settle();

    expect(started.slice(-2)).toEqual(["victim", null]);
    expect(started.filter((tenant) => tenant === "t0")).toHaveLength(2);
    expect(started.filter((tenant) => tenant === "t19")).toHaveLength(1);
  });

  it("stops a download of unknown size when its compile no longer fits, and releases its reservation", async () => {
    let reservedBytes = 0;
    const reserve = (bytes, _digest, _tenant, headroomBytes) => {
      if (reservedBytes + bytes + headroomBytes > 1_000)
        return Promise.resolve(null);
      reservedBytes += bytes;
      return Promise.resolve(() => (reservedBytes -= bytes));
    };
    let writtenBytes = 0;
    const chunks = Array(20).fill(new Uint8Array(100));

    const download = open({ reserve }).run(
      digestOf(0),
      0,
      tenantScope("a"),
      async (withinQuota) => {
        for await (const chunk of withinQuota(chunks))
          writtenBytes += chunk.length;
      },
    );

    await expect(download).rejects.toMatchObject({ code: "cache-full" });
    expect(writtenBytes).toBe(200);
    expect(reservedBytes).toBe(0);
  });

  it("queues 64 of a tenant's downloads, and drops them when no request needs them", async () => {
    const time = manualClock();
    const downloads = createDownloads(null, null, time, recordingMetrics());
    const scope = tenantScope("a");
    scope.demand.neededUntilMs = vi.fn().mockReturnValue(time.monotonicMs());
    const runs = Array.from({ length: 67 }, () =>
      downloads
        .run(digestOf(0), 0, scope, () => new Promise(() => undefined))
        .catch(({ code }) => code),
    );

    expect(await Promise.race([runs[66], settle()])).toBe(
      "download-queue-full",
    );
    time.advance(120_000);
    expect(await runs[65]).toBe("resolve-cancelled");
  });
});
