import { describe, expect, it } from "vitest";

import { tenantGroup } from "../../../src/common/group.js";
import { createMetrics } from "../../../src/function/metrics/metrics.js";
import { readMetricsPage } from "../../support/metrics-page.js";

const COUNTERS = {
  module: "function_wasm_module_requests_by_module_total",
  holder: "function_wasm_queue_wait_seconds_total",
};

function numbered(prefix: string, length: number): string[] {
  return Array.from({ length }, (_, index) => `${prefix}-${index}`);
}

function tenants(prefix: string, length: number): string[] {
  return numbered(prefix, length).map((name) => tenantGroup(name).name);
}

function open(label: keyof typeof COUNTERS) {
  let nowMs = 0;
  const { metrics, exposition } = createMetrics({
    metricsByModule: true,
    moduleDir: null,
    clock: { monotonicMs: () => nowMs },
  });
  const page = async () => (await exposition(undefined)).body;
  return {
    page,
    passHours: (hours: number) => (nowMs += hours * 3_600_000),
    use(names: readonly string[], { isTenant = false } = {}) {
      for (const path of names) {
        const source = { type: "Path", path, manifestPath: null } as const;
        if (label === "holder") metrics.waitedFor("run-slots", path, 1);
        else metrics.requestEnded("ok", 1, { source, isTenant });
      }
    },
    async counts() {
      const { samples } = readMetricsPage(await page()).find(
        ({ name }) => name === COUNTERS[label],
      );
      const counts: Record<string, number> = {};
      for (const { labels, value } of samples)
        counts[labels[label]] = (counts[labels[label]] ?? 0) + value;
      return counts;
    },
  };
}

describe.each(["module", "holder"] as const)("the label %s", (label) => {
  it("replaces only the least recently used name, and removes all its series", async () => {
    const { counts, page, passHours, use } = open(label);
    use(numbered("old", 100));
    passHours(1);
    use(["old-0"]);
    passHours(24);
    expect(await page()).toContain('"old-1"');

    use(["new"]);

    expect(await page()).not.toContain('"old-1"');
    expect(await counts()).toMatchObject({
      "old-0": 2,
      "old-2": 1,
      new: 1,
      other: 0,
    });
  });

  it("counts a name as other until another has been idle for three hours", async () => {
    const { counts, passHours, use } = open(label);
    use(numbered("old", 100));

    for (const hours of [0, 2.75, 0.25]) {
      passHours(hours);
      use(["new"]);
    }

    expect(await counts()).toMatchObject({ new: 1, other: 2 });
  });

  it("starts a returning name from zero", async () => {
    const { counts, passHours, use } = open(label);
    use(numbered("old", 100));
    passHours(3);

    use(["new", "old-0"]);

    expect(await counts()).toMatchObject({ "old-0": 1, other: 0 });
  });

  it("keeps a name that is used hourly among any number of new ones", async () => {
    const { counts, passHours, use } = open(label);

    for (const hour of numbered("hour", 12)) {
      use(["hourly"]);
      passHours(1);
      use(numbered(hour, 150));
    }

    expect(await counts()).toMatchObject({ hourly: 12 });
  });

  it("limits tenants to 100 new names in three hours, none of them the platform's", async () => {
    const { counts, passHours, use } = open(label);
    const seen = new Set<string>();
    use(["idle"]);

    for (const hour of numbered("hour", 6)) {
      passHours(1);
      use(tenants(hour, 150), { isTenant: true });
      for (const name of Object.keys(await counts())) seen.add(name);
    }
    use(["new"]);

    expect([...seen].filter((name) => name.includes("hour"))).toHaveLength(200);
    expect(await counts()).toMatchObject({ idle: 1, new: 1 });
  });
});

describe("a module that both the platform and tenants use", () => {
  it("keeps its series when tenants replace all their names", async () => {
    const { counts, page, passHours, use } = open("module");
    use(["shared"], { isTenant: true });
    use(["shared"]);
    passHours(24);

    use(numbered("hook", 100), { isTenant: true });

    expect(await counts()).toMatchObject({ shared: 2, other: 0 });
    expect((await page()).match(/"shared"/gu)).toHaveLength(41);
  });

  it("frees a name of the platform once only tenants use it", async () => {
    const { counts, passHours, use } = open("module");
    use(numbered("old", 100));
    passHours(24);
    use(numbered("old", 100), { isTenant: true });

    use(["new"]);

    expect(await counts()).toMatchObject({ new: 1, "old-0": 2, other: 0 });
  });
});
