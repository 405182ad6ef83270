/** Checks what docs/sandbox.md and the help say about the memory budget against the code. */
import { isDeepStrictEqual } from "node:util";

import { Command } from "commander";
import { describe, expect, it } from "vitest";

import { addFlags } from "../../src/config/config.js";
import type { FlagName } from "../../src/config/flags.js";
import { applyMemoryBudget } from "../../src/runtime/memory-budget.js";
import { silentLogger } from "../../src/runtime/noop.js";
import { readSettings, type Settings } from "../../src/runtime/settings.js";
import { textOf } from "./committed-files.js";

const MIB = 2 ** 20;
const BUDGETS = ["1Gi", "2Gi", "4Gi"];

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

function megabytes(bytes: number): string {
  return `${(bytes / MIB).toLocaleString("en-US")} MB`;
}

/** The tables under "Memory budget", each as rows of cells, without the separator row. */
function documentedTables(): string[][][] {
  const [section = ""] =
    /\n## Memory budget\n.*?\n## /su.exec(textOf("docs/sandbox.md")) ?? [];
  return section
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
  const [defaults = [], withRecording = []] = documentedTables();

  it("lists the limits that the server derives", () => {
    const plans = BUDGETS.map((budget) =>
      applyMemoryBudget(settingsFor({ MEMORY_BUDGET: budget }), silentLogger),
    );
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

  it("lists the limits that remain with recording", () => {
    const plans = BUDGETS.map((budget) =>
      applyMemoryBudget(
        settingsFor({ MEMORY_BUDGET: budget, RECORD_DIR: "/recorded" }),
        silentLogger,
      ),
    );

    expect(withRecording.map(valuesOf)).toEqual([
      BUDGETS,
      plans.map((plan) => megabytes(plan.maxTotalRunMemoryBytes)),
      plans.map((plan) =>
        megabytes(plan.maxRunMemoryBytes ?? plan.moduleMemoryBytes),
      ),
      plans.map((plan) => megabytes(plan.maxTotalCompileMemoryBytes)),
    ]);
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
