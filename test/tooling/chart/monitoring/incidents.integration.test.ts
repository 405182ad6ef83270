/**
 * Stages one minute of each incident on a real server. promtool repeats that minute's series, and
 * evaluates the chart's rules on them.
 */
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { afterAll, beforeAll, describe, expect, it } from "vitest";

import { Severity } from "../../../../src/gen/run_function_pb.js";
import { cannedModule, workload } from "../../../support/canned-module.js";
import { usePrograms } from "../../../support/harness/programs.js";
import { keyOf } from "../../../support/metrics-page.js";
import { missingTool } from "../../../support/tools.js";
import { JOB, startInstallation } from "./installation.js";

const FATAL = {
  results: [{ severity: Severity.FATAL, message: "no such region" }],
};
const HEALTHY_MINUTES = 10;
const TOTAL_MINUTES = 45;
const QUIET_CALLS = 4;

describe.skipIf(missingTool("helm") || missingTool("promtool"))(
  "chart: alerts in incidents",
  () => {
    const programs = usePrograms("suite");
    let site;
    let healthyStep;
    let healthyMinute;

    /** Returns the gauges after `traffic`, and the increase of every other series. */
    async function minuteOf(traffic, healthyCalls = QUIET_CALLS) {
      const nameOf = ({ name, labels }) =>
        name + keyOf({ ...labels, job: JOB, instance: "a" });
      const before = new Map(
        (await site.scrape()).map((one) => [nameOf(one), one.value]),
      );
      await traffic();
      await site.call(healthyStep, healthyCalls);
      const minute = new Map();
      for (const sample of await site.scrape()) {
        // The event loop's lag depends on the other tests.
        if (sample.name.startsWith("nodejs_")) continue;
        const isGauge = sample.type === "gauge";
        const base = isGauge ? 0 : (before.get(nameOf(sample)) ?? 0);
        minute.set(nameOf(sample), { isGauge, value: sample.value - base });
      }
      return minute;
    }

    function seriesOf(incidentMinute, minutes) {
      const timeline = Array(TOTAL_MINUTES + 1)
        .fill(healthyMinute)
        .fill(incidentMinute, HEALTHY_MINUTES, HEALTHY_MINUTES + minutes);
      return [...incidentMinute].map(([series, { isGauge }]) => {
        let total = 0;
        const values = timeline.map((minute) => {
          const value = minute.get(series)?.value ?? 0;
          total += value;
          return isGauge ? value : total;
        });
        return { series, values: values.join(" ") };
      });
    }

    /** `alerts` are all that fire at any time, each as `<name>` or `<name> <repository>`. */
    function expectAlerts(minute, alerts, minutes = TOTAL_MINUTES) {
      const samples = alerts.map((alert) => {
        const [name, repository] = alert.split(" ");
        const module = repository && {
          module: `${site.registry.authority}/${repository}`,
        };
        return {
          labels: keyOf({
            alertname: `FunctionWasm${name}`,
            job: JOB,
            ...module,
          }),
          value: 1,
        };
      });
      const test = {
        interval: "1m",
        input_series: seriesOf(minute, minutes),
        promql_expr_test: [
          {
            expr: 'max by (alertname, job, module) (max_over_time(ALERTS{alertstate="firing"}[1h]))',
            eval_time: `${TOTAL_MINUTES}m`,
            exp_samples: samples,
          },
        ],
      };
      const cwd = programs.dir();
      writeFileSync(
        join(cwd, "rules.yaml"),
        JSON.stringify(site.release.find("PrometheusRule").spec),
      );
      writeFileSync(
        join(cwd, "test.yaml"),
        JSON.stringify({ rule_files: ["rules.yaml"], tests: [test] }),
      );
      const { status, stderr, stdout } = spawnSync(
        "promtool",
        ["test", "rules", "test.yaml"],
        { cwd },
      );
      expect(status, `${stdout}${stderr}`).toBe(0);
    }

    const failingMinute = (
      step,
      message,
      calls = QUIET_CALLS,
      healthyCalls = QUIET_CALLS,
    ) =>
      minuteOf(
        async () => expect(await site.call(step, calls)).toContain(message),
        healthyCalls,
      );

    const hook = ({ module }, permitted) => ({
      module: { type: "OCI", from: "spec.hook" },
      spec: { hook: { ref: `${module.oci.ref}@${module.oci.expectedDigest}` } },
      compositionPolicy: `permit (principal, action == Action::"pullModule", resource in Repository::"${site.registry.authority}/${permitted}");`,
    });

    beforeAll(async () => {
      site = await startInstallation(programs);
      healthyStep = site.publish(
        "healthy",
        await cannedModule({}, { when: "eu-wset-1", then: FATAL }),
      );
      healthyMinute = await minuteOf(() => undefined);
    });
    afterAll(() => site.registry.stop());

    it("healthy traffic raises no alert", () => {
      expectAlerts(healthyMinute, []);
    });

    it("a timeout", async () => {
      const step = {
        ...site.publish("slow", await workload({ ms: 60_000 })),
        limits: { timeout: "50ms" },
      };

      const minute = await failingMinute(
        step,
        "longer than limits.timeout allows: 50ms",
      );

      expectAlerts(minute, ["ModuleFails slow", "RequestsFail", "RunsTimeOut"]);
    });

    it("out of memory", async () => {
      const step = site.publish("large", await workload({ mebibytes: 600 }));

      const minute = await failingMinute(
        step,
        "--module-memory-limit is 512Mi",
      );

      expectAlerts(minute, ["ModuleFails large", "RequestsFail"]);
    });

    it("fatal results, in half of all calls and in 1%", async () => {
      const step = site.publish("fatal", await cannedModule(FATAL));

      expectAlerts(await failingMinute(step, "no such region"), [
        "ModuleFails fatal",
        "FatalResults",
      ]);
      expectAlerts(await failingMinute(step, "no such region", 1, 99), [
        "ModuleFails fatal",
      ]);
    });

    it("a registry outage", async () => {
      const step = site.publish("cached", await workload({}));
      await site.call(step);
      site.registry.intercept(({ path }) =>
        path.startsWith("/v2/cached/") ? { status: 503 } : "pass",
      );

      const minute = await minuteOf(async () =>
        expect(await site.call(step)).toBe(""),
      );

      expectAlerts(minute, ["TagsUnanswered"]);
      expect(
        await site.server.logged(
          "registry is unreachable; using the cached expected digest",
        ),
      ).toMatchObject({ level: "warn" });
    });

    it("a republished tag, which raises only FunctionWasmAbsent if it is in another installation", async () => {
      const step = site.publish("moved", await workload({}));
      await site.call(step);
      site.publish("moved", await workload({ ms: 1 }));

      const minute = await failingMinute(step, "the tag resolves to");

      expectAlerts(minute, ["ModuleFails moved", "RequestsFail"]);
      const elsewhere = [...minute].map(([name, sample]) => [
        name.replace(JOB, `${JOB}-tenants`),
        sample,
      ]);
      expectAlerts(new Map(elsewhere), ["Absent"]);
    });

    it("a denied module.from", async () => {
      const minute = await failingMinute(
        hook(healthyStep, "hooks"),
        "pullModule",
      );

      expectAlerts(minute, ["RequestsRefused"]);
      expect([...minute.keys()].join()).toContain(
        'module="module.from spec.hook"',
      );
    });

    it("an Input whose limit exceeds the flag", async () => {
      const step = {
        ...site.publish("greedy", await workload({})),
        limits: { memory: "1Gi" },
      };

      expectAlerts(await failingMinute(step, "exceeds", 1, 9), [
        "ModuleFails greedy",
      ]);
    });

    it("one XR with a typo among ten raises no alert, although Crossplane calls it twice as often", async () => {
      const step = { ...healthyStep, spec: { region: "eu-wset-1" } };

      expectAlerts(await failingMinute(step, "no such region", 2, 9), []);
    });

    it("a tenant's broken hook raises no alert", async () => {
      const step = hook(
        site.publish("hooks/a", await cannedModule(FATAL)),
        "hooks",
      );

      const minute = await failingMinute(step, "no such region");

      expectAlerts(minute, []);
      expect([...minute.keys()].join()).toContain('/hooks/a"');
    });

    it("a cold start of five minutes raises no alert, and its wait counts as latency", async () => {
      const step = site.publish("cold", await workload({ ms: 2 }));
      site.registry.intercept(({ path }) =>
        path.startsWith("/v2/cold/blobs/") ? "hang" : "pass",
      );

      // On a busy machine, the client's deadline can pass before the fatal result arrives.
      const minute = await minuteOf(() =>
        site.call(step, 1, 2_000).catch(String),
      );

      expectAlerts(minute, [], 5);
      const [, latency] = [...minute].find(([name]) =>
        name.includes("request_duration_seconds_sum"),
      );
      expect(latency.value).toBeGreaterThan(0.5);
    });

    it("a broken policy", async () => {
      const minute = await minuteOf(async () => {
        writeFileSync(
          join(programs.dir(), "policy/policy.cedar"),
          "permit (principal, action",
        );
        await expect.poll(site.scrape).toContainEqual(
          expect.objectContaining({
            name: "function_wasm_policy_last_reload_successful",
            value: 0,
          }),
        );
      });

      expectAlerts(minute, ["PolicyNotReloaded"]);
    });
  },
);
