/** Checks the alert rules, the dashboard's queries and the /metrics output with promtool. */
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { beforeEach, describe, expect, it } from "vitest";
import { parse } from "yaml";

import { createMetrics } from "../../../src/function/metrics/metrics.js";
import { missingTool } from "../../support/tools.js";
import { tempDir } from "../../support/harness/workspace.js";

const rulesFile = fileURLToPath(
  new URL(
    "../../../charts/function-wasm/files/prometheus-alerts.yaml",
    import.meta.url,
  ),
);
const dashboardFile = new URL(
  "../../../docs/observability/grafana-dashboard.json",
  import.meta.url,
);

interface Rules {
  readonly groups: readonly {
    readonly rules: readonly {
      /** Absent in a recording rule. */
      readonly alert?: string;
      readonly annotations: { readonly description: string };
    }[];
  }[];
}

/** Samples one minute apart, in promtool's notation: `first+step x times`. */
type Series = Readonly<Record<string, string>>;

interface Firing {
  readonly alert: string;
  readonly series: Series;
  /** When the alert first fires. */
  readonly at: string;
  readonly labels: Readonly<Record<string, string>>;
  /** The rendered `$value` in its description, if it shows one. */
  readonly value?: string;
}

const RUN_SECONDS = "function_wasm_module_run_duration_seconds_count";
const QUEUE_SECONDS = "function_wasm_module_queue_duration_seconds_bucket";
const BY_MODULE = "function_wasm_module_requests_by_module_total";
const MINUTES = 120;

/** Series of a healthy server: it has traffic, and its failures stay below the alert thresholds. */
const healthy: Series = {
  'function_wasm_module_runs_in_flight{job="fn",instance="a"}': `1x${MINUTES}`,
  'function_wasm_module_requests_total{job="fn",outcome="ok"}': `0+600x${MINUTES}`,
  'function_wasm_module_requests_total{job="fn",outcome="error"}': `0+6x${MINUTES}`,
  'function_wasm_module_requests_total{job="fn",outcome="refused"}': `0+60x${MINUTES}`,
  'function_wasm_module_requests_total{job="fn",outcome="fatal"}': `0+300x${MINUTES}`,
  [`${RUN_SECONDS}{job="fn",outcome="ok"}`]: `0+600x${MINUTES}`,
  [`${RUN_SECONDS}{job="fn",outcome="timeout"}`]: `0+6x${MINUTES}`,
  [`${QUEUE_SECONDS}{job="fn",le="1"}`]: `0+600x${MINUTES}`,
  [`${QUEUE_SECONDS}{job="fn",le="5"}`]: `0+600x${MINUTES}`,
  [`${QUEUE_SECONDS}{job="fn",le="+Inf"}`]: `0+600x${MINUTES}`,
  'function_wasm_module_memory_denials_total{job="fn",reason="limit"}': `0+5x${MINUTES}`,
  'function_wasm_module_memory_denials_total{job="fn",reason="pool"}': `3x${MINUTES}`,
  'function_wasm_throttled_total{job="fn",reason="slow-load"}': `3x${MINUTES}`,
  'function_wasm_registry_fallbacks_total{job="fn",cached="last-digest"}': `3x${MINUTES}`,
  'function_wasm_module_cache_events_total{job="fn",cache="blob",event="hit"}': `0+5x${MINUTES}`,
  'function_wasm_module_cache_events_total{job="fn",cache="blob",event="stale"}': `3x${MINUTES}`,
  'function_wasm_policy_last_reload_successful{job="fn",instance="a"}': `1x${MINUTES}`,
  'function_wasm_certificate_last_reload_successful{job="fn",instance="a"}': `1x${MINUTES}`,
  'function_wasm_clients_refused_total{job="fn",reason="no-certificate"}': `0+5x${MINUTES}`,
  'function_wasm_clients_refused_total{job="fn",reason="untrusted"}': `3x${MINUTES}`,
  'nodejs_eventloop_lag_p99_seconds{job="fn",instance="a"}': `0.05x${MINUTES}`,
  'process_open_fds{job="fn",instance="a"}': `500x${MINUTES}`,
  'process_max_fds{job="fn",instance="a"}': `1000x${MINUTES}`,
};

/**
 * The series of one pod. Each character is a minute: a letter names the process that was scraped, `.`
 * is a refused connection, `-` is a scrape that timed out, and a space means that the pod does not
 * exist.
 */
function pod(instance: string, timeline: string, job = "fn"): Series {
  const labels = `{job="${job}",instance="${instance}"}`;
  const samples = (valueOf: (minute: string) => number | undefined) =>
    [...timeline, " "].map((minute) => valueOf(minute) ?? "stale").join(" ");
  const ifScraped = (valueOf: (process: string) => number) =>
    samples((minute) => (/\w/u.test(minute) ? valueOf(minute) : undefined));
  const ifPresent = (valueOf: (minute: string) => number) =>
    samples((minute) => (minute === " " ? undefined : valueOf(minute)));
  return {
    [`up${labels}`]: ifPresent((minute) => Number(/\w/u.test(minute))),
    [`scrape_duration_seconds${labels}`]: ifPresent((minute) =>
      minute === "-" ? 10 : 0.01,
    ),
    [`process_start_time_seconds${labels}`]: ifScraped((process) =>
      process.charCodeAt(0),
    ),
    ...(job === "fn" && {
      [`function_wasm_build_info${labels}`]: ifScraped(() => 1),
    }),
  };
}

const firings: readonly Firing[] = [
  {
    alert: "FunctionWasmAbsent",
    series: {},
    at: "10m",
    labels: { severity: "critical" },
  },
  {
    alert: "FunctionWasmPodsRestart",
    series: pod("a", "aaaaabbbbbcccccddddd"),
    at: "15m",
    labels: { severity: "critical", job: "fn" },
    value: "1",
  },
  {
    alert: "FunctionWasmModuleFails",
    series: {
      [`${BY_MODULE}{job="fn",module="m",owner="platform",outcome="ok"}`]: `0+1x${MINUTES}`,
      [`${BY_MODULE}{job="fn",module="m",owner="platform",outcome="fatal"}`]: `0+3x${MINUTES}`,
    },
    at: "16m",
    labels: { severity: "warning", job: "fn", module: "m" },
    value: "75%",
  },
  {
    alert: "FunctionWasmFatalResults",
    series: {
      'function_wasm_module_requests_total{job="fn",outcome="ok"}': `0+50x${MINUTES}`,
      'function_wasm_module_requests_total{job="fn",outcome="fatal"}': `0+50x${MINUTES}`,
    },
    at: "16m",
    labels: { severity: "warning", job: "fn" },
    value: "50%",
  },
  {
    alert: "FunctionWasmRequestsFail",
    series: {
      'function_wasm_module_requests_total{job="fn",outcome="ok"}': `0+90x${MINUTES}`,
      'function_wasm_module_requests_total{job="fn",outcome="error"}': `0+10x${MINUTES}`,
    },
    at: "11m",
    labels: { severity: "warning", job: "fn" },
    value: "10%",
  },
  {
    alert: "FunctionWasmRequestsRefused",
    series: {
      'function_wasm_module_requests_total{job="fn",outcome="ok"}': `0+75x${MINUTES}`,
      'function_wasm_module_requests_total{job="fn",outcome="refused"}': `0+25x${MINUTES}`,
    },
    at: "31m",
    labels: { severity: "info", job: "fn" },
    value: "25%",
  },
  {
    alert: "FunctionWasmRunsTimeOut",
    series: {
      [`${RUN_SECONDS}{job="fn",outcome="ok"}`]: `0+90x${MINUTES}`,
      [`${RUN_SECONDS}{job="fn",outcome="timeout"}`]: `0+10x${MINUTES}`,
    },
    at: "11m",
    labels: { severity: "warning", job: "fn" },
    value: "10%",
  },
  {
    alert: "FunctionWasmRunsWait",
    series: {
      [`${QUEUE_SECONDS}{job="fn",le="1"}`]: `0+90x${MINUTES}`,
      [`${QUEUE_SECONDS}{job="fn",le="5"}`]: `0+99x${MINUTES}`,
      [`${QUEUE_SECONDS}{job="fn",le="+Inf"}`]: `0+100x${MINUTES}`,
    },
    at: "11m",
    labels: { severity: "warning", job: "fn" },
    value: "5s",
  },
  {
    alert: "FunctionWasmRunMemoryExhausted",
    series: {
      'function_wasm_module_memory_denials_total{job="fn",reason="pool"}': `0+2x${MINUTES}`,
    },
    at: "16m",
    labels: { severity: "warning", job: "fn" },
    value: "30",
  },
  {
    alert: "FunctionWasmTenantThrottled",
    series: {
      'function_wasm_throttled_total{job="fn",reason="timeouts"}': `0+5x${MINUTES}`,
    },
    at: "16m",
    labels: { severity: "warning", job: "fn", reason: "timeouts" },
  },
  {
    alert: "FunctionWasmTagsUnanswered",
    series: {
      'function_wasm_registry_fallbacks_total{job="fn",cached="last-digest"}': `0+1x${MINUTES}`,
    },
    at: "31m",
    labels: { severity: "warning", job: "fn" },
  },
  {
    alert: "FunctionWasmCacheTampered",
    series: {
      'function_wasm_module_cache_events_total{job="fn",cache="blob",event="stale"}': `0x60 1x${MINUTES}`,
    },
    at: "62m",
    labels: { severity: "warning", job: "fn" },
    value: "1",
  },
  {
    alert: "FunctionWasmPolicyNotReloaded",
    series: {
      'function_wasm_policy_last_reload_successful{job="fn",instance="a"}': `1x${MINUTES}`,
      'function_wasm_policy_last_reload_successful{job="fn",instance="b"}': `0x${MINUTES}`,
    },
    at: "5m",
    labels: { severity: "critical", job: "fn" },
  },
  {
    alert: "FunctionWasmTrustNotReloaded",
    series: {
      'function_wasm_trust_last_reload_successful{job="fn",instance="a",file="cosign"}': `1x${MINUTES}`,
      'function_wasm_trust_last_reload_successful{job="fn",instance="b",file="cosign"}': `0x${MINUTES}`,
      'function_wasm_trust_last_reload_successful{job="fn",instance="b",file="egress-ca"}': `1x${MINUTES}`,
    },
    at: "5m",
    labels: { severity: "critical", job: "fn", file: "cosign" },
  },
  {
    alert: "FunctionWasmSignedManifestsRefused",
    series: {
      'function_wasm_signed_manifests{job="fn",instance="a",state="refused"}': `2x${MINUTES}`,
      'function_wasm_signed_manifests{job="fn",instance="a",state="live"}': `1x${MINUTES}`,
    },
    at: "5m",
    labels: { severity: "warning", job: "fn", state: "refused" },
  },
  {
    alert: "FunctionWasmCertificatesNotReloaded",
    series: {
      'function_wasm_certificate_last_reload_successful{job="fn",instance="a"}': `0x${MINUTES}`,
    },
    at: "5m",
    labels: { severity: "critical", job: "fn" },
  },
  {
    alert: "FunctionWasmClientsRefused",
    series: {
      'function_wasm_clients_refused_total{job="fn",reason="expired"}': `0+3x${MINUTES}`,
    },
    at: "11m",
    labels: { severity: "warning", job: "fn", reason: "expired" },
    value: "30",
  },
  {
    alert: "FunctionWasmEventLoopBlocked",
    series: {
      'function_wasm_module_runs_in_flight{job="fn",instance="a"}': `1x${MINUTES}`,
      'nodejs_eventloop_lag_p99_seconds{job="fn",instance="a"}': `0.5x${MINUTES}`,
      // An unrelated Node.js program, which must not trigger the alert.
      'nodejs_eventloop_lag_p99_seconds{job="other",instance="a"}': `0.5x${MINUTES}`,
    },
    at: "10m",
    labels: { severity: "warning", job: "fn", instance: "a" },
    value: "500ms",
  },
  {
    alert: "FunctionWasmFileDescriptorsExhausted",
    series: {
      'function_wasm_module_runs_in_flight{job="fn",instance="a"}': `1x${MINUTES}`,
      'process_open_fds{job="fn",instance="a"}': `900x${MINUTES}`,
      'process_max_fds{job="fn",instance="a"}': `1000x${MINUTES}`,
      'process_open_fds{job="other",instance="a"}': `900x${MINUTES}`,
      'process_max_fds{job="other",instance="a"}': `1000x${MINUTES}`,
    },
    at: "10m",
    labels: { severity: "warning", job: "fn", instance: "a" },
    value: "90%",
  },
];

let dir: string;
beforeEach(() => {
  dir = tempDir();
});

describe.skipIf(missingTool("promtool"))("promtool", () => {
  it("accepts the alert rules", () => {
    expect(promtool("check", "rules", "--lint-fatal", rulesFile)).toMatchObject(
      { code: 0, output: expect.stringContaining("SUCCESS") as string },
    );
  });

  it("accepts the /metrics output for a plain curl", async () => {
    const { exposition } = createMetrics({
      clock: { monotonicMs: () => 0 },
      metricsByModule: true,
      moduleDir: null,
    });
    const { body } = await exposition("*/*");

    expect(promtoolWithStdin(body, "check", "metrics")).toEqual({
      code: 0,
      output: "",
    });
  });

  it.each(["1", "1.0"])("shows slow runs if Prometheus stores le=%j", (le) => {
    const { panels } = JSON.parse(readFileSync(dashboardFile, "utf8"));
    const [{ expr }] = panels.find(
      ({ title }) => title === "Slow runs by module",
    ).targets;
    const name = "function_wasm_module_run_duration_by_module_seconds";
    const test = {
      ...inputOf({
        [`${name}_bucket{job="fn",module="m",le="${le}"}`]: "0+60x20",
        [`${name}_bucket{job="fn",module="m",le="100"}`]: "0+120x20",
        [`${name}_count{job="fn",module="m"}`]: "0+120x20",
      }),
      promql_expr_test: [
        {
          expr: expr
            .replaceAll("$__rate_interval", "5m")
            .replaceAll("$job", "fn"),
          eval_time: "10m",
          exp_samples: [{ labels: '{module="m"}', value: 0.5 }],
        },
      ],
    };

    expect(testRules(test)).toMatchObject({ code: 0 });
  });

  it("fires no alert for a healthy server", () => {
    const test = {
      ...inputOf(healthy),
      alert_rule_test: alertNames().flatMap((alertname) =>
        ["20m", "70m", "110m"].map((eval_time) => ({ alertname, eval_time })),
      ),
    };

    expect(testRules(test)).toMatchObject({ code: 0 });
  });

  it("fires no alert for a rollout in which most calls are throttled for three minutes", () => {
    const burst = (step: number) =>
      `0x20 ${step}+${step}x2 ${3 * step}x${MINUTES}`;
    const rollout = {
      ...healthy,
      'function_wasm_module_requests_total{job="fn",instance="b",outcome="error"}':
        burst(5000),
      'function_wasm_throttled_total{job="fn",instance="b",reason="slow-load"}':
        burst(5000),
      [`${RUN_SECONDS}{job="fn",instance="b",outcome="timeout"}`]: burst(500),
      [`${QUEUE_SECONDS}{job="fn",instance="b",le="5"}`]: burst(500),
      [`${QUEUE_SECONDS}{job="fn",instance="b",le="+Inf"}`]: burst(500),
    };
    const minutes = Array.from({ length: 40 }, (_, at) => `${20 + at}m`);
    const test = {
      ...inputOf(rollout),
      alert_rule_test: alertNames().flatMap((alertname) =>
        minutes.map((eval_time) => ({ alertname, eval_time })),
      ),
    };

    expect(testRules(test)).toMatchObject({ code: 0 });
  });

  it.each(firings)(
    "fires $alert at the expected time, with its labels and value",
    (firing) => {
      const { alert, series, at, labels, value = "" } = firing;
      const test = {
        ...inputOf(series),
        alert_rule_test: [
          { alertname: alert, eval_time: minuteBefore(at) },
          {
            alertname: alert,
            eval_time: at,
            exp_alerts: [
              {
                exp_labels: labels,
                exp_annotations: { value: `value=${value}` },
              },
            ],
          },
        ],
      };

      expect(testRules(test)).toMatchObject({ code: 0 });
    },
  );

  describe("FunctionWasmPodsRestart", () => {
    const steady = (minutes: number, process = "a") => process.repeat(minutes);
    const down = (minutes: number) => ".".repeat(minutes);
    const unreachable = (minutes: number) => "-".repeat(minutes);
    const absent = (minutes: number) => " ".repeat(minutes);

    /**
     * Expects the alert to fire in this range of the first 90 minutes, by default never. The minutes at
     * its edges are not checked, because Prometheus 3 omits the first sample of a range.
     */
    function expectFiring(series: Series, [from, to] = [-2, -2]) {
      const minutes = Array.from({ length: 90 }, (_, at) => at).filter(
        (minute) => Math.abs(minute - from) > 1 && minute !== to,
      );
      const alert = {
        exp_labels: { severity: "critical", job: "fn" },
        exp_annotations: { value: "value=1" },
      };
      const test = {
        ...inputOf(series),
        alert_rule_test: minutes.map((minute) => ({
          alertname: "FunctionWasmPodsRestart",
          eval_time: `${minute}m`,
          exp_alerts: minute >= from && minute <= to ? [alert] : [],
        })),
      };

      expect(testRules(test)).toMatchObject({ code: 0 });
    }

    it("fires for a pod in CrashLoopBackOff that is never scraped again", () => {
      expectFiring(pod("a", steady(20) + down(70)), [36, 89]);
    });

    it("keeps firing if a scrape occasionally reaches a short-lived process", () => {
      const rarely = ["b", "c", "d"].map((one) => down(22) + one).join("");

      expectFiring(pod("a", steady(20) + rarely + down(1)), [36, 89]);
    });

    it.each([
      {
        name: "is in a long back-off",
        timeline: steady(20) + down(70),
        from: 36,
      },
      {
        name: "is new and never starts",
        timeline: absent(20) + down(70),
        from: 40,
      },
      {
        name: "hangs after each restart, and is never scraped",
        timeline: steady(20) + (unreachable(2) + down(5)).repeat(10),
        from: 36,
      },
    ])(
      "fires for a pod that $name, beside a healthy one",
      ({ timeline, from }) => {
        expectFiring({ ...pod("a", steady(90)), ...pod("b", timeline) }, [
          from,
          89,
        ]);
      },
    );

    it.each([
      { name: "another replica", timeline: steady(90) },
      { name: "its replacement", timeline: absent(26) + down(2) + steady(62) },
    ])("ignores the pod of a dead node while $name serves", ({ timeline }) => {
      const restartedOnce = steady(10) + steady(10, "b");
      const dead = pod("a", restartedOnce + unreachable(70));

      expectFiring({ ...dead, ...pod("b", timeline) });
    });

    it("fires for a pod that hangs until its liveness probe fails, and resolves afterwards", () => {
      const restarts = "..bb...cc....dd......";

      expectFiring(pod("a", steady(20) + restarts + steady(49, "e")), [32, 58]);
    });

    it.each([1, 10])("ignores one restart that takes %i minutes", (minutes) => {
      expectFiring(pod("a", steady(20) + down(minutes) + steady(70, "b")));
    });

    it("ignores rollouts, also with a slow start", () => {
      expectFiring({
        ...pod("a", steady(30) + down(1)),
        ...pod("b", absent(20) + down(10) + steady(3, "b") + down(1)),
        ...pod("c", absent(32) + down(1) + steady(3, "c") + down(1)),
        ...pod("d", absent(35) + down(1) + steady(60, "d")),
      });
    });

    it("ignores the pods of other programs", () => {
      expectFiring({
        ...pod("a", steady(90)),
        ...pod("b", `abcdef${down(80)}`, "other"),
      });
    });
  });

  it("has a test case that fires each alert", () => {
    expect(firings.map(({ alert }) => alert)).toEqual(alertNames());
  });
});

function alertNames(): readonly string[] {
  const { groups } = parse(readFileSync(rulesFile, "utf8")) as Rules;
  return groups
    .flatMap(({ rules }) => rules)
    .flatMap(({ alert }) => alert ?? []);
}

/** promtool compares whole annotations, so this keeps only each description's `$value` template. */
function rulesWithoutProse() {
  const { groups } = parse(readFileSync(rulesFile, "utf8")) as Rules;
  return {
    groups: groups.map((group) => ({
      ...group,
      rules: group.rules.map((rule) => {
        if (rule.alert === undefined) return rule;
        const [value = ""] =
          /\{\{[^}]*\$value[^}]*\}\}/.exec(rule.annotations.description) ?? [];
        return { ...rule, annotations: { value: `value=${value}` } };
      }),
    })),
  };
}

function inputOf(series: Series) {
  return {
    interval: "1m",
    input_series: Object.entries(series).map(([name, values]) => ({
      series: name,
      values,
    })),
  };
}

function minuteBefore(at: string): string {
  return `${Number.parseInt(at, 10) - 1}m`;
}

function testRules(test: unknown) {
  return promtool(
    "test",
    "rules",
    writeYaml({
      rule_files: [writeYaml(rulesWithoutProse(), "rules.yaml")],
      evaluation_interval: "1m",
      tests: [test],
    }),
  );
}

/** Writes the value to a file as JSON, which is valid YAML, and returns the path. */
function writeYaml(value: unknown, name = "file.yaml"): string {
  const path = join(dir, name);
  writeFileSync(path, JSON.stringify(value));
  return path;
}

function promtool(...args: readonly string[]) {
  return promtoolWithStdin("", ...args);
}

function promtoolWithStdin(input: string, ...args: readonly string[]) {
  const { status, stdout, stderr } = spawnSync("promtool", args, {
    input,
    encoding: "utf8",
  });
  return { code: status, output: stdout + stderr };
}
