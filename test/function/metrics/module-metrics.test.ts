import { describe, expect, it, onTestFinished, vi } from "vitest";

import { createMetrics } from "../../../src/function/metrics/metrics.js";
import type { ModuleSource } from "../../../src/common/ports.js";
import { sourceParsers as parsers } from "../../support/source-parsers.js";
import { readMetricsPage, sampleOf } from "../../support/metrics-page.js";

const METRIC = "function_wasm_module_run_duration_by_module_seconds";
const DIGEST = `sha256:${"a".repeat(64)}`;

function oci(text: string): ModuleSource {
  const ref = parsers.parseReference(text);
  if (ref.kind === "error") throw new Error(ref.message);
  const none = { expectedDigest: null, credentials: null };
  return { type: "OCI", ref: ref.value, ...none };
}

function http(text: string): ModuleSource {
  const url = parsers.parseHttpUrl(text);
  if (url.kind === "error") throw new Error(url.message);
  return { type: "HTTP", url: url.value, digest: DIGEST, manifest: null };
}

const file = (path: string): ModuleSource => ({
  type: "Path",
  path,
  manifestPath: null,
});

/** Records one run for each source, and returns the rendered metrics. Files named `hook…` are tenants'. */
async function scrapeAfter(
  sources: readonly ModuleSource[],
  metricsByModule = true,
): Promise<string> {
  const { metrics, exposition } = createMetrics({
    clock: { monotonicMs: () => 0 },
    metricsByModule,
    moduleDir: "/modules",
  });
  for (const source of sources)
    metrics.runEnded(
      "ok",
      0.5,
      { source, isTenant: /^hook/u.test(source.path) },
      { computeMs: 500, memoryBytes: 1000 },
    );
  return (await exposition(undefined)).body;
}

/** The number of runs for each `module` label. */
function countsIn(page: string): Readonly<Record<string, number>> {
  const families = readMetricsPage(page);
  const samples = families.flatMap((family) =>
    family.samples.filter(({ name }) => name === `${METRIC}_count`),
  );
  return Object.fromEntries(
    samples.map(({ labels, value }) => [labels["module"], value]),
  );
}

describe("function/metrics/module-metrics", () => {
  it("exposes no per-module series when disabled", async () => {
    const page = await scrapeAfter([oci("ghcr.io/a/b:v1")], false);

    expect(page).not.toContain(METRIC);
  });

  it("uses one label for all versions of a module, without secrets", async () => {
    const page = await scrapeAfter([
      oci("ghcr.io/a/b:v1"),
      oci(`ghcr.io/a/b:v2@${DIGEST}`),
      oci("nginx:1"),
      http("https://example.org/m.wasm?token=hunter2"),
      http("https://example.org:443/m.wasm"),
      ...["m.wasm", "./a/../m.wasm", "/modules/m.wasm"].map(file),
    ]);

    expect(page).not.toContain("hunter2");
    expect(page).toContain('memory_by_module_bytes_sum{module="m.wasm"} 3000');
    expect(page).toContain("run_memory_bytes_sum 8000");
    expect(countsIn(page)).toEqual({
      other: 0,
      "ghcr.io/a/b": 2,
      "index.docker.io/library/nginx": 1,
      "https://example.org/m.wasm": 2,
      "m.wasm": 3,
    });
  });

  it("labels the first 100 modules and counts the rest as other", async () => {
    const sources = Array.from({ length: 103 }, (_, n) => file(`${n}.wasm`));

    const counts = countsIn(await scrapeAfter([...sources, file("0.wasm")]));

    expect(Object.keys(counts)).toHaveLength(101);
    expect(counts).toMatchObject({ "0.wasm": 2, "99.wasm": 1, other: 3 });
  });

  it("names a platform's module after any number of tenants' modules", async () => {
    const hooks = Array.from({ length: 300 }, (_, n) => file(`hook-${n}.wasm`));

    const page = await scrapeAfter([
      ...hooks,
      file("platform.wasm"),
      file("other"),
    ]);

    expect(Object.keys(countsIn(page))).toHaveLength(102);
    expect(countsIn(page)).toMatchObject({ "platform.wasm": 1, other: 201 });
    expect(page.match(/module="platform.wasm"/gu)).toHaveLength(41);
  });

  it("keeps the longest run until it is scraped and for five minutes, and then drops it", async () => {
    vi.useFakeTimers({ toFake: ["setTimeout"] });
    onTestFinished(() => vi.useRealTimers());
    const { metrics, exposition } = createMetrics({
      clock: { monotonicMs: () => 0 },
      metricsByModule: true,
      moduleDir: null,
    });
    const run = (computeMs) =>
      metrics.runEnded(
        "ok",
        9,
        { source: file("m"), isTenant: false },
        { computeMs, memoryBytes: 1 },
      );
    async function longestAfter(minutes) {
      vi.advanceTimersByTime(minutes * 60_000);
      const page = readMetricsPage((await exposition(undefined)).body);
      return sampleOf(page, "function_wasm_module_run_duration_max_seconds", {
        module: "m",
      });
    }

    run(1_200);
    run(30);
    expect(await longestAfter(60)).toBe(1.2);
    run(20);
    expect(await longestAfter(4)).toBe(1.2);
    expect(await longestAfter(1)).toBe(0.02);
  });

  it("escapes newlines in a label and truncates a long one", async () => {
    const page = await scrapeAfter([
      ...["a\nfunction_wasm_forged 7", "b".repeat(10_000)].map(file),
    ]);

    const lines = page.split("\n");
    expect(lines.filter((line) => /^function_wasm_forged/u.test(line))).toEqual(
      [],
    );
    expect(Math.max(...lines.map(({ length }) => length))).toBeLessThan(500);
  });
});
