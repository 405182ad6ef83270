import { resolve } from "node:path";
import { parseArgs } from "node:util";

import { root } from "../../test/support/committed-files.js";
import type { SoakLimits } from "./verdict.js";

/** The size of the soak test, and its targets. */
export interface SoakOptions extends SoakLimits {
  readonly calls: number;
  readonly maxDurationMs: number;
}

/**
 * Parses `--requests`, `--minutes`, `--max-growth` (%) and `--max-health` (ms).
 * @throws Error if a value is out of range
 */
export function parseSoakOptions(argv: readonly string[]): SoakOptions {
  const { values } = parseArgs({
    args: [...argv],
    options: {
      requests: { type: "string", default: "100000" },
      minutes: { type: "string", default: "20" },
      "max-growth": { type: "string", default: "10" },
      "max-health": { type: "string", default: "50" },
    },
  });
  const number = (name: keyof typeof values, min: number, max: number) =>
    parseNumber(name, values[name], min, max);
  return {
    calls: Math.ceil(number("requests", 1_000, 10_000_000)),
    maxDurationMs: number("minutes", 0.1, 600) * 60_000,
    maxGrowthPercent: number("max-growth", -100, 1_000),
    maxHealthMs: number("max-health", 0, 60_000),
  };
}

export interface YearOptions {
  readonly days: number;
  /** The built clone whose server and chart are tested. */
  readonly checkout: string;
}

/**
 * Parses `--year`, `--days` and `--checkout`.
 * @throws Error if a value is out of range
 */
export function parseYearOptions(argv: readonly string[]): YearOptions {
  const { values } = parseArgs({
    args: [...argv],
    options: {
      year: { type: "boolean" },
      days: { type: "string", default: "365" },
      checkout: { type: "string", default: root },
    },
  });
  return {
    days: Math.ceil(parseNumber("days", values.days, 2, 1_500)),
    checkout: resolve(values.checkout),
  };
}

function parseNumber(
  name: string,
  text: string,
  min: number,
  max: number,
): number {
  const value = Number(text);
  if (text.trim() !== "" && min <= value && value <= max) return value;
  throw new Error(`--${name}: expected ${min} to ${max}, got "${text}"`);
}
