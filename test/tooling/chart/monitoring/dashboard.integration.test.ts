/** Runs the installed dashboard's queries in a Prometheus that scrapes a real server. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { beforeAll, describe, expect, it, vi } from "vitest";

import { workload } from "../../../support/canned-module.js";
import { textOf } from "../../../support/committed-files.js";
import { freePort } from "../../../support/harness/free-port.js";
import { usePrograms } from "../../../support/harness/programs.js";
import { missingTool } from "../../../support/tools.js";
import { JOB, startInstallation } from "./installation.js";

const MiB = 2 ** 20;
const MODULES = {
  a: { ms: 120, mebibytes: 33, timeoutSeconds: 2 },
  b: { ms: 1_200, mebibytes: 70, timeoutSeconds: 12 },
  c: { ms: 20, mebibytes: 260, timeoutSeconds: 2 },
};

/** The server is also scraped as another installation, which no panel may include. */
async function startPrometheus(cwd, target) {
  const jobs = { [JOB]: "own", [`${JOB}-tenants`]: "other" };
  const config = {
    global: { scrape_interval: "1s" },
    scrape_configs: Object.entries(jobs).map(([job_name, pod]) => ({
      job_name,
      static_configs: [{ targets: [target], labels: { pod } }],
    })),
  };
  writeFileSync(join(cwd, "prometheus.yaml"), JSON.stringify(config));
  const address = `127.0.0.1:${await freePort()}`;
  const child = spawn(
    "prometheus",
    [
      "--config.file=prometheus.yaml",
      "--storage.tsdb.path=data",
      `--web.listen-address=${address}`,
    ],
    { cwd, stdio: "ignore" },
  );
  const closed = once(child, "close");
  return {
    async query(expr) {
      const query = expr
        .replaceAll("$job", JOB)
        .replace(/\$__(?:range|rate_interval)/gu, "10m");
      const response = await fetch(
        `http://${address}/api/v1/query?${new URLSearchParams({ query })}`,
      );
      const { data, error } = await response.json();
      expect(error).toBeUndefined();
      return data.result.map(({ metric, value }) => ({
        ...metric,
        value: Number(value[1]),
      }));
    },
    async stop() {
      child.kill("SIGKILL");
      await closed;
    },
  };
}

describe.skipIf(missingTool("helm") || missingTool("prometheus"))(
  "chart: dashboard",
  () => {
    const programs = usePrograms("suite");
    const steps = {};
    /** How long each module's slowest call really took, which a busy machine can lengthen. */
    const slowestSeconds = {};
    let site;
    let prometheus;
    let panels;

    const scraped = (calls) =>
      vi.waitFor(
        async () =>
          expect(
            await prometheus.query(
              'sum(function_wasm_module_requests_total{job="$job"})',
            ),
          ).toEqual([{ value: calls }]),
        { timeout: 60_000, interval: 250 },
      );

    async function callAll() {
      for (const [name, step] of Object.entries(steps)) {
        const startedMs = performance.now();
        await site.call(step);
        slowestSeconds[name] = Math.max(
          slowestSeconds[name] ?? 0,
          (performance.now() - startedMs) / 1000,
        );
      }
    }

    /** The first panel's cells, by repository and column title. */
    async function readTable() {
      const [{ targets, transformations }] = panels;
      const titles = transformations.at(-1).options.renameByName;
      const rows = {};
      for (const { expr, refId } of targets)
        for (const { module, value } of await prometheus.query(expr)) {
          const name = module.split("/").at(-1);
          rows[name] = { ...rows[name], [titles[`Value #${refId}`]]: value };
        }
      return rows;
    }

    beforeAll(async () => {
      site = await startInstallation(programs);
      prometheus = await startPrometheus(programs.dir(), site.metricsAddress);
      const { data } = site.release.objects.find(
        ({ metadata }) => metadata.labels.grafana_dashboard,
      );
      panels = JSON.parse(Object.values(data)[0]).panels.flatMap(
        (panel) => panel.panels ?? [panel],
      );
      return () => Promise.all([prometheus.stop(), site.registry.stop()]);
    });

    beforeAll(async () => {
      for (const [name, usage] of Object.entries(MODULES))
        steps[name] = site.publish(name, await workload(usage));
      steps.broken = site.publish("broken", Buffer.from("not a module"));
      // A rate needs two samples of each series.
      for (const calls of [0, 4]) {
        await scraped(calls);
        await callAll();
      }
      await scraped(8);
    });

    it("returns series for every query, each with its own legend", async () => {
      for (const { targets, title } of panels)
        for (const { expr, legendFormat } of targets) {
          const series = await prometheus.query(expr);
          const legends = series.map((labels) =>
            legendFormat.replace(
              /\{\{(\w+)\}\}/gu,
              (_, label) => labels[label],
            ),
          );

          expect(
            series.some(({ value }) => Number.isFinite(value)),
            title,
          ).toBe(true);
          expect(legends, title).toEqual([...new Set(legends)]);
          expect(legends.join(), title).not.toContain("undefined");
          expect(
            series.map(({ pod }) => pod),
            title,
          ).not.toContain("other");
        }
    });

    it("hides the gRPC status codes that did not occur", async () => {
      const { targets } = panels.find(
        ({ title }) => title === "gRPC calls by status",
      );

      expect(await prometheus.query(targets[0].expr)).toMatchObject([
        { grpc_code: "OK" },
      ]);
    });

    it("begins with a line for each module, also one that never ran", async () => {
      const rows = await readTable();

      expect(Object.keys(rows).sort()).toEqual(Object.keys(steps).sort());
      expect(rows).toMatchObject({
        a: { Failures: 0 },
        broken: { Failures: 1 },
      });
      expect(rows.b.Calls).toBeGreaterThan(0);
      expect(rows.b["Latency, p95"]).toBeGreaterThan(1);
    });

    it.each(Object.keys(MODULES))(
      "gives module %s the right limits by the manual's recipe",
      async (name) => {
        const { mebibytes, timeoutSeconds } = MODULES[name];
        const [, time, memory] =
          /Read each module's "(.+?)" and "(.+?)" in the first table.*twice that memory.*ten times that time, and at least 2s/su.exec(
            textOf("docs/operating.md"),
          );
        const row = (await readTable())[name];

        const timeout = Math.max(2, 10 * row[time]);

        expect(2 * row[memory]).toBe(2 * mebibytes * MiB);
        expect(timeout).toBeGreaterThan(0.99 * timeoutSeconds);
        expect(timeout).toBeLessThanOrEqual(
          Math.max(timeoutSeconds, 10 * slowestSeconds[name]),
        );
      },
    );
  },
);
