/** Checks the chart's defaults against the sizing in docs/operating.md. */
import { Command } from "commander";
import { describe, expect, it } from "vitest";
import { parse } from "yaml";

import { addFlags } from "../../../src/config/config.js";
import { applyMemoryBudget } from "../../../src/runtime/memory-budget.js";
import { silentLogger } from "../../../src/runtime/noop.js";
import { readSettings } from "../../../src/runtime/settings.js";
import { textOf } from "../../support/committed-files.js";

const MIB = 2 ** 20;
/** The largest real Go function that was measured, and its size in the cache with code and snapshot. */
const GO = { count: 6, moduleMb: 105, cacheMb: 505 };

const values = parse(textOf("charts/function-wasm/values.yaml"));

describe("chart defaults", () => {
  it("pass no fixed memory budget", () => {
    const rendered = textOf("examples/package/deployment-runtime-config.yaml");

    expect(rendered.match(/--(max|memory)-[\w-]+/gu)).toEqual([
      "--max-cache-size",
    ]);
  });

  it("fit six real Go functions in the memory cache, and those six plus one upgrade in the disk cache", () => {
    const env = { MEMORY_BUDGET: values.resources.limits.memory };
    const settings = readSettings(addFlags(new Command()), env);
    const codeMb =
      applyMemoryBudget(settings, silentLogger).maxCachedCodeBytes / MIB;
    const { maxSize, sizeLimit } = values.cache;

    expect(GO.count * (GO.cacheMb - GO.moduleMb)).toBeLessThanOrEqual(codeMb);
    expect(GO.count * GO.cacheMb + 5 * GO.moduleMb).toBeLessThanOrEqual(
      maxSize,
    );
    expect(maxSize + codeMb).toBeLessThanOrEqual(1024 * parseInt(sizeLimit));
  });
});
