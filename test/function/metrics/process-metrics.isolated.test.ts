import { open } from "node:fs/promises";
import { setTimeout as delay } from "node:timers/promises";

import { Registry } from "prom-client";
import { describe, expect, it, onTestFinished, vi } from "vitest";

import { addProcessMetrics } from "../../../src/function/metrics/process-metrics.js";
import { readMetricsPage, sampleOf } from "../../support/metrics-page.js";

const MEGABYTE = 1_000_000;

function setUp() {
  const registry = new Registry();
  addProcessMetrics(registry);
  const page = async () => readMetricsPage(await registry.metrics());
  return async (name: string) => sampleOf(await page(), name) ?? NaN;
}

function work(ms: number): void {
  const endMs = performance.now() + ms;
  while (performance.now() < endMs);
}

/** Lets the monitor, which samples every 500 ms, take a sample however slow the machine is. */
async function idle(): Promise<void> {
  for (let i = 0; i < 2; i++) await delay(275);
}

describe("function/metrics/process-metrics", () => {
  it("reports cumulative CPU time across repeated scrapes", async () => {
    const read = setUp();

    const before = await read("process_cpu_seconds_total");
    await read("process_cpu_seconds_total");
    const used = process.cpuUsage();
    while (process.cpuUsage(used).user < 50_000);
    const after = await read("process_cpu_seconds_total");

    const { user, system } = process.cpuUsage();
    expect(after - before).toBeGreaterThan(0.05);
    expect(after).toBeLessThanOrEqual((user + system) / 1e6);
  });

  it("reports the process start time", async () => {
    const startedAt = Date.now() / 1000 - process.uptime();

    const reported = await setUp()("process_start_time_seconds");

    expect(Math.abs(reported - startedAt)).toBeLessThan(1);
  });

  it("reports resident memory and heap usage", async () => {
    const read = setUp();

    const resident = await read("process_resident_memory_bytes");
    const heap = await read("nodejs_heap_size_used_bytes");

    expect(heap).toBeGreaterThan(MEGABYTE);
    expect(resident).toBeGreaterThan(heap);
  });

  it.runIf(process.platform === "linux")(
    "reports open and maximum file descriptors",
    async () => {
      const read = setUp();
      const before = await read("process_open_fds");
      const max = await read("process_max_fds");

      const opened = await open("/dev/null");

      expect(await read("process_open_fds")).toBe(before + 1);
      expect(max).toBeGreaterThan(before);
      await opened.close();
    },
  );

  it("omits only the metric that cannot be read", async () => {
    vi.spyOn(process.memoryUsage, "rss").mockImplementation(() => {
      throw new Error("EMFILE: too many open files, uv_resident_set_memory");
    });
    onTestFinished(() => void vi.restoreAllMocks());
    const read = setUp();

    expect(await read("process_resident_memory_bytes")).toBeNaN();
    expect(await read("nodejs_heap_size_used_bytes")).toBeGreaterThan(0);
  });

  it("reports event loop lag since the last scrape", async () => {
    const read = setUp();
    await read("nodejs_eventloop_lag_max_seconds");
    // Measurement starts with the monitor's first sample.
    await idle();

    work(800);
    await idle();

    const late = await read("nodejs_eventloop_lag_max_seconds");
    expect(late).toBeGreaterThan(0.2);
    await expect
      .poll(() => read("nodejs_eventloop_lag_max_seconds"))
      .toBeLessThan(late);
  });

  it("reports event loop lag quantiles in ascending order", async () => {
    const registry = new Registry();
    addProcessMetrics(registry);
    await idle();
    work(800);
    await idle();

    const page = readMetricsPage(await registry.metrics());

    const values = ["p50", "p90", "p99", "max"].map(
      (quantile) =>
        sampleOf(page, `nodejs_eventloop_lag_${quantile}_seconds`) ?? NaN,
    );
    expect(values).toEqual([...values].sort((a, b) => a - b));
    expect(values[0]).toBeLessThan(values[3] ?? NaN);
    expect(values[2]).toBeGreaterThan(0.2);
  });
});
