import { readFileSync } from "node:fs";
import os from "node:os";
import { syncBuiltinESMExports } from "node:module";

import { Command } from "commander";
import * as fc from "fast-check";
import { afterEach, describe, expect, it, vi } from "vitest";
import { parse } from "yaml";

import { addFlags } from "../../src/config/config.js";
import { overBudget } from "../../src/engine/compile/compile-memory.js";
import {
  applyMemoryBudget,
  DEFAULT_LIMIT_GIB,
  maxCompilableMiB,
} from "../../src/runtime/memory-budget.js";
import { readSettings } from "../../src/runtime/settings.js";
import { recordingLogger } from "../function/fixtures.js";

const MIB = 2 ** 20;

function apply(flags: string[], containerBytes = 0) {
  vi.spyOn(process, "constrainedMemory").mockReturnValue(containerBytes);
  const given = readSettings(
    addFlags(new Command()).parse(flags, { from: "user" }),
    {},
  );
  const { lines, logger } = recordingLogger();
  const settings = applyMemoryBudget(given, logger);
  const fieldsAt = (wanted) =>
    lines.filter(({ level }) => level === wanted).map(({ fields }) => fields);
  return {
    given,
    settings,
    logged: fieldsAt("info"),
    warnings: fieldsAt("warn"),
  };
}

describe("memory budget", () => {
  afterEach(() => {
    vi.restoreAllMocks();
    syncBuiltinESMExports();
  });

  it.each([
    { name: "no cgroup", flags: [], limit: 0 },
    { name: "an unlimited cgroup v1", flags: [], limit: 2 ** 63 - 4096 },
    { name: "an unlimited cgroup v2", flags: [], limit: 2 ** 64 },
    {
      name: "--memory-budget=0",
      flags: ["--memory-budget=0"],
      limit: 256 * MIB,
    },
  ])("changes nothing with $name", ({ flags, limit }) => {
    const { given, logged, settings } = apply(flags, limit);

    expect(settings).toBe(given);
    expect(logged).toEqual([]);
  });

  it("defaults to the container's limit, and fits a default run into 1Gi", () => {
    expect(apply([], 1024 * MIB)).toMatchObject({
      settings: {
        maxTotalRunMemoryBytes: 576 * MIB,
        maxRunMemoryBytes: undefined,
      },
      logged: [{ budgetMb: 1024, runsMb: 576 }],
      warnings: [],
    });
  });

  it.each([
    ["TypeScript", 13e6, "2Gi"],
    ["Python", 36e6, "2Gi"],
    ["Go", 105e6, "4Gi"],
  ])("recommends the documented limit for compiling %s", (_, size, limit) => {
    const { settings } = apply(["--memory-budget=1Gi"]);

    const { text } = overBudget(
      size,
      settings.maxTotalCompileMemoryBytes,
      settings.compileBudget,
    );

    expect(text).toContain(`of ${limit},`);
  });

  it("has the same size limit as the warning of Go's build", () => {
    const build = new URL(
      "../../sdk/go/builder/build_notes.go",
      import.meta.url,
    );

    expect(readFileSync(build, "utf8")).toContain(
      `const maxCompilableMiB = ${maxCompilableMiB(apply([]).given)}\n`,
    );
  });

  it("knows the chart's default memory limit", () => {
    const values = new URL(
      "../../charts/function-wasm/values.yaml",
      import.meta.url,
    );

    const { resources } = parse(readFileSync(values, "utf8"));

    expect(resources.limits.memory).toBe(`${DEFAULT_LIMIT_GIB}Gi`);
  });

  it("derives positive limits that fit any budget", async () => {
    const budgets = fc.oneof(
      fc.integer({ min: 512, max: 5000 }),
      fc.integer({ min: 512, max: 2 ** 20 }),
    );
    await fc.assert(
      fc.property(budgets, fc.integer({ min: 1, max: 8192 }), (budget, run) => {
        const { logged, warnings } = apply([
          `--memory-budget=${budget}`,
          `--module-memory-limit=${run}`,
        ]);

        expect(Math.min(...Object.values(logged[0]))).toBeGreaterThan(0);
        expect(logged[0].runsMb + logged[0].compilesMb).toBeLessThan(
          budget - 200,
        );
        expect(warnings.filter((fields) => "neededMb" in fields)).toEqual([]);
      }),
    );
  });

  it.each(["--max-total-run-memory=2000", "--record-dir=/r"])(
    "takes the memory for %s from compiles",
    (flag) => {
      const [{ compilesMb }] = apply(["--memory-budget=4Gi"]).logged;

      const { logged, warnings } = apply(["--memory-budget=4Gi", flag]);

      expect(logged[0].compilesMb).toBeLessThan(compilesMb - 250);
      expect(warnings).toEqual([]);
    },
  );

  it.each([
    ["--max-total-run-memory", 1536, "runsMb"],
    ["--max-total-run-memory", 0, "runsMb"],
    ["--max-total-compile-memory", 3400, "compilesMb"],
    ["--max-request-memory", 512, "requestsMb"],
    ["--max-concurrent-runs", 200, "concurrentRuns"],
    ["--memory-budget", 2048, "budgetMb"],
  ])("keeps %s=%d, and warns that it does not fit", (flag, value, field) => {
    const { logged, warnings } = apply([`${flag}=${value}`], 1024 * MIB);

    expect(logged[0][field]).toBe(value);
    expect(warnings[0]).toMatchObject({ flags: [flag], availableMb: 1024 });
  });

  it("warns if a default run does not fit", () => {
    expect(apply([], 512 * MIB).warnings).toEqual([
      { budgetMb: 512, runsMb: 124, runMb: 110 },
    ]);
  });

  it("warns if --max-total-run-memory leaves no room beside one run, with or without a budget", () => {
    for (const limit of [0, 4096 * MIB]) {
      const { settings, warnings } = apply(
        ["--max-total-run-memory=512"],
        limit,
      );

      expect(warnings).toEqual([{ runsMb: 512, runMb: 512 }]);
      expect(settings.maxRunMemoryBytes).toBeUndefined();
    }
  });

  it("names the setting that is too small to start", () => {
    expect(() => apply([], 256 * MIB)).toThrow(
      /resources.limits.memory.*at least 512Mi, got 256Mi/u,
    );
    expect(() => apply(["--memory-budget=4"])).toThrow(
      /^--memory-budget .*got 4Mi/u,
    );
  });

  it.each([
    { cores: 1, workers: 1 },
    { cores: 2, workers: 2 },
    { cores: 4, workers: 4 },
  ])("has $workers engine workers for $cores cores", ({ cores, workers }) => {
    vi.spyOn(os, "availableParallelism").mockReturnValue(cores);
    syncBuiltinESMExports();

    expect(apply([]).settings.engineWorkers).toBe(workers);
  });

  it("caps the default number of engine workers on a 64-core node", () => {
    vi.spyOn(os, "availableParallelism").mockReturnValue(64);
    syncBuiltinESMExports();

    expect(apply([]).settings.engineWorkers).toBe(4);
    expect(apply(["--engine-workers=16"]).settings.engineWorkers).toBe(16);
  });
});
