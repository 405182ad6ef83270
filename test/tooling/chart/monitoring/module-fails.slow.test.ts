/** Simulates a module's calls on two replicas, and evaluates FunctionWasmModuleFails with promtool. */
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, it } from "vitest";
import { parse } from "yaml";

import { textOf } from "../../../support/committed-files.js";
import { tempDir } from "../../../support/harness/workspace.js";
import { missingTool } from "../../../support/tools.js";

interface Call {
  readonly minute: number;
  readonly outcome: "ok" | "fatal";
}

interface Scenario {
  readonly calls: readonly Call[];
  readonly owner?: "platform" | "tenant";
  /** What restarts at the start of every hour. A container keeps its `instance` label. */
  readonly restarts?: "pod" | "container";
  /** The minutes at which the scrape of each replica fails. */
  readonly failedScrapes?: readonly number[];
  /** The minute at which each replica removes the module's series. */
  readonly evictedAt?: number;
}

const END = 330;
const SCRAPE_MINUTES = 0.5;
/** Crossplane's longest backoff for an XR. */
const RETRY_MINUTES = 0.5;
const REPLICAS = [0, 1];

function every(period: number, from: number, to = END): number[] {
  const length = Math.ceil((to - from) / period);
  return Array.from({ length }, (_, index) => from + index * period);
}

function succeeding(minutes: number[], calls = 1): Call[] {
  return minutes.flatMap((minute) =>
    Array(calls).fill({ minute, outcome: "ok" }),
  );
}

/** Reconciles in which only the last call fails. */
function failing(minutes: number[], calls = 1): Call[] {
  return minutes.flatMap((minute) => [
    ...succeeding([minute], calls - 1),
    { minute, outcome: "fatal" },
  ]);
}

/** The times of an Operation's five attempts. */
function attempts(start: number): number[] {
  return [0, 1, 3, 7, 15].map((seconds) => start + seconds / 60);
}

/** Calls alternate between the replicas, and the second replica's calls are seen one scrape later. */
function seriesOf({
  calls,
  owner = "platform",
  restarts,
  failedScrapes = [],
  evictedAt = Infinity,
}: Scenario) {
  const scrapes = every(SCRAPE_MINUTES, 0);
  const series = new Map<string, (number | "stale")[]>();
  function record(name: string, index: number, value: number): void {
    const values = series.get(name) ?? Array(scrapes.length).fill("stale");
    values[index] = value;
    series.set(name, values);
  }
  for (const replica of REPLICAS) {
    const received = calls.filter(
      (_, index) => index % REPLICAS.length === replica,
    );
    for (const [index, now] of scrapes.entries()) {
      const started = restarts ? now - (now % 60) : 0;
      const countedFrom = now >= evictedAt ? evictedAt : started;
      const seen = received.filter(
        ({ minute }) =>
          minute >= countedFrom && minute < now - replica * SCRAPE_MINUTES,
      );
      if (failedScrapes.includes(now)) continue;
      const instance = restarts === "pod" ? `${replica}-${started}` : replica;
      const target = `job="fn",instance="${instance}"`;
      record(`process_start_time_seconds{${target}}`, index, started * 60);
      // A process has no series for a module before its first call.
      if (seen.length === 0) continue;
      for (const outcome of ["ok", "fatal"])
        record(
          `function_wasm_module_requests_by_module_total{${target},module="m",owner="${owner}",outcome="${outcome}"}`,
          index,
          seen.filter((call) => call.outcome === outcome).length,
        );
    }
  }
  return [...series].map(([name, values]) => ({
    series: name,
    values: values.join(" "),
  }));
}

/** The chart's rules without the other alerts, whose evaluation would take most of the time. */
function rulesForAlert() {
  const { groups } = parse(
    textOf("charts/function-wasm/files/prometheus-alerts.yaml"),
  );
  for (const group of groups)
    group.rules = group.rules.filter(
      ({ record, alert }) => record || alert === "FunctionWasmModuleFails",
    );
  return { groups };
}

/** Checks the alert's state at each of the given minutes. */
function expectAlert(
  scenario: Scenario,
  { firing = [], silent }: { firing?: number[]; silent: number[] },
): void {
  const stateAt = (minute: number, value: number) => ({
    expr: 'count(ALERTS{alertname="FunctionWasmModuleFails",alertstate="firing",module="m"}) or vector(0)',
    eval_time: `${minute}m`,
    exp_samples: [{ labels: "{}", value }],
  });
  const test = {
    interval: "30s",
    input_series: seriesOf(scenario),
    promql_expr_test: [
      ...firing.map((minute) => stateAt(minute, 1)),
      ...silent.map((minute) => stateAt(minute, 0)),
    ],
  };
  const suite = {
    rule_files: ["rules.yaml"],
    evaluation_interval: "30s",
    tests: [test],
  };
  const cwd = tempDir();
  writeFileSync(join(cwd, "rules.yaml"), JSON.stringify(rulesForAlert()));
  writeFileSync(join(cwd, "test.yaml"), JSON.stringify(suite));

  const result = spawnSync("promtool", ["test", "rules", "test.yaml"], { cwd });

  expect(
    result.status,
    `${result.stdout}${result.stderr}`.slice(0, 1_000),
  ).toBe(0);
}

describe.skipIf(missingTool("promtool"))("FunctionWasmModuleFails", () => {
  it.each([1, 2, 3, 4])(
    "fires until a fix if every reconcile fails at call %i",
    (count) => {
      const calls = [
        ...succeeding(every(1, 0, 60), count),
        ...failing(every(RETRY_MINUTES, 60, 120), count),
        ...succeeding(every(1, 120), count),
      ];

      expectAlert(
        { calls, failedScrapes: [90] },
        {
          firing: every(1, 81, 120),
          silent: [...every(1, 0, 75), ...every(1, 126)],
        },
      );
    },
  );

  it("resolves if a failing module is no longer called, as after a typo in its name", () => {
    expectAlert(
      { calls: failing(every(RETRY_MINUTES, 0, 40)) },
      { firing: every(1, 16, 40), silent: every(1, 46) },
    );
  });

  it.each<[number, number, Scenario["restarts"]]>([
    [10, 1, undefined],
    [60, 1, undefined],
    [60, 2, undefined],
    [60, 3, "pod"],
    [60, 4, "container"],
  ])(
    "fires until a fix if an Operation fails every %i minutes at call %i (restarts: %s)",
    (period, count, restarts) => {
      const calls = [
        ...failing(every(period, 20, 260).flatMap(attempts), count),
        ...succeeding(every(period, 260), count),
      ];

      expectAlert(
        { calls, restarts },
        { firing: every(1, 42 + period, 260), silent: every(1, 264) },
      );
    },
  );

  it("counts a failed run just after the module's series were removed", () => {
    const calls = failing([5, 5, 200, 200, 260, 260]);

    expectAlert(
      { calls, evictedAt: 193 },
      { firing: every(1, 282, 320), silent: every(1, 0, 275) },
    );
  });

  it("fires for an hourly Operation without retries, until it is deleted", () => {
    expectAlert(
      { calls: failing([20, 80, 140]) },
      { firing: every(1, 102, 200), silent: every(1, 217) },
    );
  });

  it.each<[string, Scenario]>([
    [
      "one bad XR among twenty",
      {
        calls: [
          ...succeeding(every(1, 0), 19),
          ...failing([...attempts(10), ...every(RETRY_MINUTES, 10.5)]),
        ],
      },
    ],
    [
      "a cold start of eight minutes in every hour",
      {
        restarts: "pod",
        calls: every(60, 0).flatMap((start) => [
          ...failing(every(RETRY_MINUTES, start, start + 8)),
          ...succeeding(every(1, start + 8, start + 60)),
        ]),
      },
    ],
    [
      "an hourly Operation that always succeeds on its third attempt",
      {
        calls: every(60, 20).flatMap((start) => [
          ...failing([start, start]),
          ...succeeding([start]),
        ]),
      },
    ],
    [
      "one failed run of an hourly Operation",
      { calls: [...failing(attempts(20)), ...succeeding(every(60, 80))] },
    ],
    [
      "an old failure that is followed by a gap in scraping",
      {
        calls: [...failing(attempts(20)), ...succeeding(every(60, 80))],
        failedScrapes: every(SCRAPE_MINUTES, 90, 106),
      },
    ],
    [
      "one bad hourly Operation among twenty",
      {
        calls: [
          ...succeeding(every(60, 20), 19),
          ...failing(every(60, 20).flatMap(attempts)),
        ],
      },
    ],
    [
      "a tenant's hook",
      { owner: "tenant", calls: failing(every(RETRY_MINUTES, 0)) },
    ],
  ])("does not fire for %s", (_, scenario) => {
    expectAlert(scenario, { silent: every(1, 0) });
  });
});
