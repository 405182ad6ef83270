import { readFileSync } from "node:fs";

import { beforeAll, describe, expect, it } from "vitest";
import { parse } from "yaml";

import { createMetrics } from "../../src/function/metrics/metrics.js";
import {
  rawServiceDefinition,
  serviceNames,
} from "../../src/function/server/service.js";
import { readMetricsPage, type MetricFamily } from "../support/metrics-page.js";
import { readPromql, type Selector } from "../support/promql.js";

interface Panel {
  readonly id: number;
  readonly title: string;
  readonly description: string;
  readonly type: "row" | "table" | "timeseries";
  /** The panels of a collapsed row. */
  readonly panels?: readonly Panel[];
  readonly gridPos: Readonly<Record<"h" | "w" | "x" | "y", number>>;
  readonly datasource: { readonly uid: string };
  readonly fieldConfig: { readonly defaults: { readonly unit: string } };
  readonly targets: readonly {
    readonly refId: string;
    readonly expr: string;
    readonly legendFormat: string;
  }[];
}

interface Dashboard {
  readonly uid: string;
  readonly title: string;
  readonly schemaVersion: number;
  readonly templating: { readonly list: readonly { readonly name: string }[] };
  readonly panels: readonly Panel[];
}

interface Alert {
  readonly alert: string;
  readonly expr: string;
  readonly for: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly annotations: Readonly<Record<string, string>>;
}

interface RecordingRule {
  readonly record: string;
  readonly expr: string;
}

interface Rules {
  readonly groups: readonly {
    readonly name: string;
    readonly rules: readonly (Alert | RecordingRule)[];
  }[];
}

const dashboard = JSON.parse(
  textOf("docs/observability/grafana-dashboard.json"),
) as Dashboard;
const rules = parse(
  textOf("charts/function-wasm/files/prometheus-alerts.yaml"),
  {
    uniqueKeys: true,
  },
) as Rules;
const metricsDoc = textOf("docs/metrics.md");

const charts = dashboard.panels.flatMap((panel) => panel.panels ?? [panel]);
const allRules = rules.groups.flatMap((group) => group.rules);
const alerts = allRules.filter((rule) => "alert" in rule);
const recorded = allRules.flatMap((rule) =>
  "record" in rule ? rule.record : [],
);
const isRecorded = ({ name }: Selector) => recorded.includes(name);

/** Labels that a scraper adds. */
const targetLabels = ["job", "instance", "pod", "namespace"];

/** The series that a scraper adds for each target. */
const isFromScraper = ({ name }: Selector) =>
  ["up", "scrape_duration_seconds"].includes(name);

/** These are usually final before the first scrape, so their rate() is always 0. */
const startupCounters = [
  "function_wasm_peer_copies_total",
  "function_wasm_peers_unreachable_total",
];

/** The metrics of a server before its first request. */
let families: readonly MetricFamily[];
beforeAll(async () => {
  const { grpc, exposition } = createMetrics({
    clock: { monotonicMs: () => 0 },
    metricsByModule: true,
    moduleDir: null,
  });
  for (const name of serviceNames) grpc.addService(rawServiceDefinition(name));
  families = readMetricsPage((await exposition(undefined)).body);
  // The server omits these samples on a system without /proc, but a pod always has them.
  for (const { name, samples } of families)
    if (name.endsWith("_fds") && process.platform !== "linux")
      samples.push({ name, labels: {}, value: 0 });
});

/** Lists the problems of a PromQL query. */
function problemsOf(expression: string): readonly string[] {
  const { selectors, labels } = readPromql(expression);
  if (selectors.length === 0) return ["no selector"];
  const found = selectors
    .filter((selector) => !isRecorded(selector) && !isFromScraper(selector))
    .map((selector) => ({
      selector,
      ...samplesOf(selector),
    }));
  const known = new Set([
    ...targetLabels,
    ...found.flatMap(({ samples }) =>
      samples.flatMap((sample) => Object.keys(sample.labels)),
    ),
  ]);
  return [
    ...found.flatMap(({ selector, type, samples }) => [
      ...(samples.length === 0 ? [`unknown series ${selector.name}`] : []),
      ...(selector.isRate ===
      (type === "gauge" || startupCounters.includes(selector.name))
        ? [`${selector.name} has type ${type ?? "unknown"}`]
        : []),
    ]),
    ...labels
      .filter((label) => !known.has(label))
      .map((label) => `unknown label ${label}`),
  ];
}

function samplesOf({ name, matchers }: Selector) {
  const family = families.find(({ samples }) =>
    samples.some((sample) => sample.name === name),
  );
  const samples = (family?.samples ?? []).filter(
    (sample) =>
      sample.name === name &&
      matchers.every(
        ({ label, matches }) =>
          targetLabels.includes(label) || matches(sample.labels[label] ?? ""),
      ),
  );
  return { type: family?.type, samples };
}

describe("docs/observability queries", () => {
  it.each([
    {
      name: "a series that the runtime does not export",
      query: "go_threads",
      want: ["unknown series go_threads", "go_threads has type unknown"],
    },
    {
      name: "an unknown metric",
      query: "rate(function_wasm_module_runs_total[5m])",
      want: ["unknown series function_wasm_module_runs_total"],
    },
    {
      name: "an unknown label value",
      query: 'rate(function_wasm_module_requests_total{outcome="failed"}[5m])',
      want: ["unknown series function_wasm_module_requests_total"],
    },
    {
      name: "a histogram name without a suffix",
      query: "rate(function_wasm_module_run_duration_seconds[5m])",
      want: ["unknown series function_wasm_module_run_duration_seconds"],
    },
    {
      name: "a counter without rate()",
      query: "sum(function_wasm_module_requests_total)",
      want: ["function_wasm_module_requests_total has type counter"],
    },
    {
      name: "rate() of a gauge",
      query: "rate(function_wasm_module_runs_in_flight[5m])",
      want: ["function_wasm_module_runs_in_flight has type gauge"],
    },
    {
      name: "an unknown label",
      query: "sum by (digest) (function_wasm_module_runs_in_flight)",
      want: ["unknown label digest"],
    },
    {
      name: "an unknown series after a binary operator",
      query: "function_wasm_module_runs_in_flight > 1 and on (job) other",
      want: ["unknown series other", "other has type unknown"],
    },
    {
      name: "a query without a selector",
      query: "vector(1)",
      want: ["no selector"],
    },
  ])("the query checker rejects $name", ({ query, want }) => {
    expect(problemsOf(query)).toEqual(want);
  });
});

describe("docs/observability/grafana-dashboard.json", () => {
  it("has variables for the data source and the job, and unique panel IDs", () => {
    expect(dashboard).toMatchObject({
      uid: "function-wasm",
      title: "function-wasm",
      schemaVersion: expect.any(Number) as number,
    });
    expect(dashboard.templating.list.map(({ name }) => name)).toEqual([
      "datasource",
      "job",
    ]);
    expect(dashboard.templating.list[1]).toMatchObject({
      includeAll: false,
      multi: false,
    });
    const ids = [...new Set([...dashboard.panels, ...charts])].map(
      ({ id }) => id,
    );
    expect(new Set(ids).size).toBe(ids.length);
  });

  it.each(charts)("panel $title has a description and a unit", (panel) => {
    expect(panel.title).not.toBe("");
    expect(panel.description).toMatch(/^[A-Z].*\.$/);
    expect(panel.datasource.uid).toBe("${datasource}");
    expect(["bytes", "ops", "percentunit", "reqps", "s", "short"]).toContain(
      panel.fieldConfig.defaults.unit,
    );
    expect(panel.gridPos.x + panel.gridPos.w).toBeLessThanOrEqual(24);
  });

  it.each(charts)(
    "panel $title queries only existing metrics and labels",
    ({ targets }) => {
      expect(targets.length).toBeGreaterThan(0);
      const refIds = targets.map(({ refId }) => refId);
      expect(new Set(refIds).size).toBe(refIds.length);
      for (const { expr, legendFormat } of targets) {
        expect(problemsOf(expr)).toEqual([]);
        const { selectors, labels } = readPromql(expr);
        for (const { matchers } of selectors)
          expect(matchers.map(({ label }) => label)).toContain("job");
        // A legend can use only labels that the aggregation keeps, or that the scraper adds.
        const legend = [...legendFormat.matchAll(/\{\{(\w+)\}\}/g)];
        const named = legend.map(([, label]) => label);
        const available = /\b(?:sum|min|max)\b/.test(expr)
          ? labels
          : targetLabels;
        expect(available).toEqual(expect.arrayContaining(named));
        expect(legendFormat).not.toBe("");
      }
    },
  );

  it("shows every function_wasm metric", () => {
    const shown = charts
      .flatMap(({ targets }) => targets)
      .flatMap(({ expr }) => readPromql(expr).selectors)
      .map(({ name }) => name);

    const missing = families
      .filter(({ name }) => name.startsWith("function_wasm_"))
      .filter(
        ({ samples }) => !samples.some(({ name }) => shown.includes(name)),
      )
      .map(({ name }) => name);
    expect(missing).toEqual([]);
  });
});

describe("charts/function-wasm/files/prometheus-alerts.yaml", () => {
  it("has alerts with unique names", () => {
    const names = alerts.map(({ alert }) => alert);

    expect(names.length).toBeGreaterThan(0);
    expect(new Set(names).size).toBe(names.length);
  });

  it.each(alerts)(
    "$alert queries only existing metrics and labels",
    ({ expr }) => {
      expect(problemsOf(expr)).toEqual([]);
    },
  );

  it.each(alerts)(
    "$alert has a severity, a description and a runbook",
    (rule) => {
      const { alert, labels, annotations } = rule;
      expect(Object.keys(rule).sort()).toEqual(
        ["alert", "annotations", "expr", "for", "labels"].sort(),
      );
      expect(rule.for).toMatch(/^\d+[mh]$/);
      expect(Object.keys(labels)).toEqual(["severity"]);
      expect(["critical", "warning", "info"]).toContain(labels["severity"]);
      expect(annotations).toEqual({
        summary: expect.stringMatching(/\S/) as string,
        description: expect.stringMatching(/\.$/) as string,
        runbook: `docs/metrics.md#${alert.toLowerCase()}`,
      });
      expect(metricsDoc).toContain(`\n### ${alert}\n`);
    },
  );

  it("uses only labels in annotations that the alert's query keeps", () => {
    for (const { alert, expr, annotations } of alerts) {
      const { labels, selectors } = readPromql(expr);
      // The name of a recorded series starts with its labels.
      const recordedLabels = selectors
        .filter(isRecorded)
        .flatMap(({ name }) => name.split(":")[0].split("_"));
      const available = /\b(?:sum|min|max)\b/.test(expr)
        ? labels
        : [...targetLabels, ...recordedLabels];
      const used = Object.values(annotations)
        .flatMap((text) => [...text.matchAll(/\$labels\.(\w+)/g)])
        .map(([, label]) => label);
      expect({ alert, left: available }).toEqual({
        alert,
        left: expect.arrayContaining(used) as string[],
      });
    }
  });
});

describe("docs/metrics.md", () => {
  it("lists exactly the exported metrics, with their types and labels", () => {
    const rows = metricsDoc
      .split("\n")
      .filter((line) => line.startsWith("| `"))
      .map((line) => {
        const [, metric = "", type = "", labels = ""] = line
          .split("|")
          .map((cell) => cell.trim());
        return {
          name: metric.replaceAll("`", ""),
          type,
          labels: [...labels.matchAll(/`(\w+)`(?: = ([\w, -]+))?/g)].map(
            ([, label, values]) => [label, values?.split(", ").sort()],
          ),
        };
      });

    expect(rows.sort(byName)).toEqual(families.map(expectedRow).sort(byName));
  });

  it("has a runbook section for exactly the chart's alerts", () => {
    const [, section = ""] = metricsDoc.split("\n## Alerts\n");

    const headings = [...section.matchAll(/^### (\w+)\n\n\S/gm)];
    expect(headings.map(([, alert]) => alert)).toEqual(
      alerts.map(({ alert }) => alert),
    );
  });
});

/**
 * Converts a metric to its expected table row. The values of gRPC, `module`, `holder` and build
 * labels are not listed.
 */
function expectedRow({ name, type, samples }: MetricFamily) {
  const labels = new Set(
    samples.flatMap((sample) =>
      Object.keys(sample.labels).filter((label) => label !== "le"),
    ),
  );
  const valuesOf = (label: string) => [
    ...new Set(samples.map((sample) => sample.labels[label])),
  ];
  return {
    name,
    type,
    labels: [...labels].map((label) => [
      label,
      /^(?:grpc_|module$|holder$|version$|commit$)/.test(label)
        ? undefined
        : valuesOf(label).sort(),
    ]),
  };
}

function byName(one: { name: string }, other: { name: string }): number {
  return one.name < other.name ? -1 : 1;
}

function textOf(path: string): string {
  return readFileSync(new URL(`../../${path}`, import.meta.url), "utf8");
}
