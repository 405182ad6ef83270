/** Checks what the manual and the help say about the memory budget against the code. */
import { setImmediate } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";

import { Command } from "commander";
import { describe, expect, it } from "vitest";

import { addFlags } from "../../src/config/config.js";
import type { FlagName } from "../../src/config/flags.js";
import { createSlots } from "../../src/engine/run/slots.js";
import { applyMemoryBudget } from "../../src/runtime/memory-budget.js";
import { noMetrics, silentLogger } from "../../src/runtime/noop.js";
import { readSettings, type Settings } from "../../src/runtime/settings.js";
import { isWithinShare } from "../../src/util/share.js";
import { clock, scope } from "../support/engine.js";
import { textOf } from "../support/committed-files.js";

const MIB = 2 ** 20;
const BUDGETS = ["1Gi", "2Gi", "4Gi"];
/** The default memory limit of a run with an egress grant. */
const LIMIT_MB = 520;

/** The settings of the flags in the page's first table, in the order of its rows. */
const SETTING_OF = {
  "max-total-run-memory": "maxTotalRunMemoryBytes",
  "max-concurrent-runs": "maxConcurrentRuns",
  "max-total-compile-memory": "maxTotalCompileMemoryBytes",
  "max-request-memory": "maxRequestMemoryBytes",
  "response-cache-size": "responseCacheBytes",
  "max-cached-code-size": "maxCachedCodeBytes",
} as const satisfies Partial<Record<FlagName, keyof Settings>>;
const DERIVED_FLAGS = Object.keys(SETTING_OF).map((name) => `--${name}`);

function settingsFor(env: Record<string, string>): Settings {
  return readSettings(addFlags(new Command()), env);
}

function planFor(budget, env = {}) {
  const settings = settingsFor({ MEMORY_BUDGET: budget, ...env });
  return applyMemoryBudget(settings, silentLogger);
}

function megabytes(bytes: number): string {
  return `${(bytes / MIB).toLocaleString("en-US")} MB`;
}

/** The tables under a heading, each as rows of cells, without the separator row. */
function documentedTables(page: string, heading: string): string[][][] {
  const [section = ""] =
    new RegExp(`# ${heading}\\n.*?\\n(?:##|$)`, "su").exec(textOf(page)) ?? [];
  return section
    .trimEnd()
    .split("\n\n")
    .filter((block) => block.startsWith("|"))
    .map((table) =>
      table
        .split("\n")
        .filter((line) => !line.startsWith("| -"))
        .map((line) => line.slice(2, -2).split(/ +\| +/u)),
    );
}

/** The last cells of a row, which hold one value for each budget. */
function valuesOf(row: readonly string[]): string[] {
  return row.slice(-BUDGETS.length).map((cell) => cell.trim());
}

describe("the memory budget in docs/sandbox.md", () => {
  const [defaults = []] = documentedTables("docs/sandbox.md", "Memory budget");

  it("lists the limits that the server derives", () => {
    const plans = BUDGETS.map((budget) => planFor(budget));
    const expected = Object.values(SETTING_OF).map((setting) =>
      plans.map((plan) =>
        setting.endsWith("Bytes")
          ? megabytes(plan[setting])
          : String(plan[setting]),
      ),
    );

    expect(defaults.slice(1).map(([, flag]) => flag)).toEqual(
      DERIVED_FLAGS.map((flag) => `\`${flag}\``),
    );
    expect(defaults.map(valuesOf)).toEqual([BUDGETS, ...expected]);
  });

  it("takes about 300 MB for recording from compiles first, and then from runs", () => {
    const plans = BUDGETS.map((budget) =>
      planFor(budget, { RECORD_DIR: "/recorded" }),
    );

    const column = (read) => plans.map((plan) => read(plan) / MIB);

    expect(column((plan) => plan.maxTotalCompileMemoryBytes)).toEqual([
      128, 474, 1830,
    ]);
    expect(column((plan) => plan.maxTotalRunMemoryBytes)).toEqual([
      278, 640, 1024,
    ]);
    expect(
      column((plan) => plan.maxRunMemoryBytes ?? plan.moduleMemoryBytes),
    ).toEqual([247, 512, 512]);
  });

  it("omits no flag that the budget changes", () => {
    const before = settingsFor({ MEMORY_BUDGET: "2Gi" });
    const after = applyMemoryBudget(before, silentLogger);

    const changed = (Object.keys(after) as (keyof Settings)[]).filter(
      (key) => !isDeepStrictEqual(before[key], after[key]),
    );

    // The compile budget is internal, and has no flag.
    expect(new Set(changed)).toEqual(
      new Set([...Object.values(SETTING_OF), "compileBudget"]),
    );
  });
});

describe("the shares in docs/sandbox.md", () => {
  const page = "docs/sandbox.md";
  const [concurrency] = documentedTables(page, "Concurrent runs");
  const [stuck] = documentedTables(page, "Stuck steps");

  /** Returns a function that starts 100 runs of a step with egress, and counts those that get a slot and their memory. */
  function openSlots(budget) {
    const slots = createSlots(planFor(budget), clock, noMetrics);
    return async (key, family, neededMb = 2) => {
      const request = {
        group: { key, family, name: key },
        maxGroupRuns: Infinity,
        stepConcurrency: null,
        estimate: { bytes: (neededMb - 2) * MIB },
        maxBytes: LIMIT_MB * MIB,
      };
      let running = 0;
      for (let run = 0; run < 100; run++)
        void slots.acquire(request, scope()).then(async (slot) => {
          await slot.grow(request.estimate.bytes);
          running += 1;
        });
      await setImmediate();
      return running;
    };
  }

  it.each(concurrency.slice(1))(
    "lists the concurrent runs that need %s",
    async (need, ...want) => {
      const runs = BUDGETS.map((budget) =>
        openSlots(budget)("step", "module", Number.parseInt(need)),
      );

      expect((await Promise.all(runs)).map(String)).toEqual(valuesOf(want));
    },
  );

  it.each([
    { what: "modules", row: stuck[1], familyOf: (key) => key },
    { what: "Compositions", row: stuck[2], familyOf: () => "module" },
  ])("lists the stuck $what that block the next", async ({ familyOf, row }) => {
    const counts = BUDGETS.map(async (budget) => {
      const flood = openSlots(budget);
      let count = 0;
      while ((await flood(`${count}`, familyOf(`${count}`))) > 0) count += 1;
      return String(count);
    });

    expect(await Promise.all(counts)).toEqual(valuesOf(row));
  });

  it("lists the run memory that further runs leave for first runs", () => {
    const kept = BUDGETS.map((budget) => {
      const marginMb = planFor(budget).maxTotalRunMemoryBytes / MIB - LIMIT_MB;
      const smallRun = { own: 1, group: 1, family: 1 };
      let free = 0;
      while (!isWithinShare({ ...smallRun, free, class: marginMb - free - 1 }))
        free += 1;
      return `${free} MB`;
    });

    expect(kept).toEqual(valuesOf(stuck[3]));
  });
});

describe("the help of serve", () => {
  it("says that exactly the budget's flags have a derived default", () => {
    const marked = addFlags(new Command())
      .options.filter(({ description }) =>
        description.endsWith(", default derived from --memory-budget)"),
      )
      .map(({ long }) => long);

    expect(new Set(marked)).toEqual(new Set(DERIVED_FLAGS));
  });
});
