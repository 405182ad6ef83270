/** Checks the chart's defaults against the memory budget in docs/operating.md. */
import { describe, expect, it } from "vitest";
import { parse } from "yaml";

import { flags } from "../../src/config/flags.js";
import {
  compileMemoryBytes,
  SMALL_MODULE_BYTES,
} from "../../src/engine/compile/compiler.js";
import { textOf } from "./committed-files.js";

const MIB = 2 ** 20;
/** The largest real Go function that was measured, and its size in the cache with code and snapshot. */
const GO = { count: 6, moduleMb: 105, cacheMb: 340 };

const values = parse(textOf("charts/function-wasm/values.yaml"));
const rendered = textOf("examples/package/deployment-runtime-config.yaml");
const megabytes = (quantity) => 1024 * Number(/^(\d+)Gi$/u.exec(quantity)[1]);
const flag = (name) =>
  Number(
    new RegExp(`--${name}=(\\d+)`, "u").exec(rendered)?.[1] ??
      flags.find((one) => one.name === name).default,
  );

function documentedBudget() {
  const section = textOf("docs/operating.md")
    .split("### Memory\n")[1]
    .split("\n### ")[0];
  const rows = section.matchAll(
    /^\| \**([A-Za-z ]+?)\** +\|.*\| +\**([\d,]+)\** \|$/gmu,
  );
  return Object.fromEntries(
    Array.from(rows, ([, name, mb]) => [name, Number(mb.replace(",", ""))]),
  );
}

describe("chart defaults", () => {
  it("match the documented budget, which fits the memory limit", () => {
    const { Total, Runtime, ...components } = documentedBudget();

    expect(components).toEqual({
      Requests: 5 * flag("max-request-memory"),
      Runs: flag("max-total-run-memory"),
      "Run overhead":
        6 * flag("max-concurrent-runs") +
        (8 * flag("max-total-run-memory")) / 128 +
        64,
      "Compiled code": flag("max-cached-code-size"),
      "Large compiles": flag("max-total-compile-memory"),
      "Small compile": compileMemoryBytes(SMALL_MODULE_BYTES, true) / MIB,
      "Module checks": 2 * flag("max-module-size"),
      "Response cache": flag("response-cache-size"),
      Recording: 0,
    });
    expect(
      Object.values(components).reduce((sum, mb) => sum + mb, Runtime),
    ).toBe(Total);
    expect(Total).toBeLessThanOrEqual(
      megabytes(values.resources.limits.memory),
    );
  });

  it("allow compiling a real Go function with its snapshot, and any module up to --max-module-size", () => {
    const maxBytes = flag("max-total-compile-memory") * MIB;

    expect(compileMemoryBytes(GO.moduleMb * MIB, true)).toBeLessThanOrEqual(
      maxBytes,
    );
    expect(
      compileMemoryBytes(flag("max-module-size") * MIB, false),
    ).toBeLessThanOrEqual(maxBytes);
  });

  it("fit six real Go functions in the memory cache, and those six plus one upgrade in the disk cache", () => {
    const cacheMb = flag("max-cache-size");

    expect(GO.count * (GO.cacheMb - GO.moduleMb)).toBeLessThanOrEqual(
      flag("max-cached-code-size"),
    );
    expect(GO.count * GO.cacheMb + 5 * GO.moduleMb).toBeLessThanOrEqual(
      cacheMb,
    );
    expect(cacheMb + flag("max-cached-code-size")).toBeLessThanOrEqual(
      megabytes(values.cache.sizeLimit),
    );
  });
});
