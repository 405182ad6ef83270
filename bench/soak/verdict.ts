import { ascending, percentile } from "../percentile.js";
import { formatUs, checkTarget, type Row } from "../table.js";
import type { ProbeFigures } from "./health-probe.js";
import type { LoadOutcome } from "./load.js";
import type { ReloadCount } from "./reloads.js";

/** The measurements of a soak test. */
export interface SoakFigures {
  readonly wantedCalls: number;
  /** The calls over all digests. `concurrent` has the calls during the health checks. */
  readonly spread: LoadOutcome;
  readonly concurrent: LoadOutcome;
  /** Resident set samples after the warm-up, in order. */
  readonly residentMb: readonly number[];
  readonly swaps: number;
  readonly certificates: ReloadCount;
  readonly policy: ReloadCount;
  readonly probe: ProbeFigures;
  /** `null` when a signal ended the function. */
  readonly exitCode: number | null;
}

/** The configurable targets. */
export interface SoakLimits {
  readonly maxGrowthPercent: number;
  readonly maxHealthMs: number;
}

/** The medians of the first and last quarter of the samples, and the growth between them. */
export interface Growth {
  readonly firstMb: number;
  readonly lastMb: number;
  readonly percent: number;
}

/** The result is NaN if there are fewer than four samples, or if one is NaN. */
export function growthOf(samplesMb: readonly number[]): Growth {
  const quarter = Math.floor(samplesMb.length / 4);
  if (quarter === 0 || samplesMb.some(Number.isNaN)) {
    return { firstMb: NaN, lastMb: NaN, percent: NaN };
  }
  const firstMb = median(samplesMb.slice(0, quarter));
  const lastMb = median(samplesMb.slice(-quarter));
  return { firstMb, lastMb, percent: ((lastMb - firstMb) * 100) / firstMb };
}

/** Builds the report. Every row has a target. */
export function soakReport(
  figures: SoakFigures,
  limits: SoakLimits,
): readonly Row[] {
  const { spread, concurrent, swaps, probe, exitCode } = figures;
  const errors = spread.errors + concurrent.errors + probe.errors;
  const growth = growthOf(figures.residentMb);
  const healthUs = percentile(probe.healthUs, 99);
  const echoUs = percentile(probe.echoUs, 99);
  return [
    {
      ...countRow("calls over all digests", spread.calls),
      target: checkTarget(spread.calls, atLeast(figures.wantedCalls, "calls")),
    },
    {
      ...countRow("calls, 100 concurrent on one connection", concurrent.calls),
      target: checkTarget(concurrent.calls, atLeast(100, "calls")),
    },
    {
      ...countRow("calls and health checks that failed", errors),
      target: checkTarget(errors, atMost(0, "errors")),
    },
    reloadRow("certificates", figures.certificates, swaps),
    reloadRow("operator policy", figures.policy, swaps),
    {
      measurement: "resident set, last quarter",
      result: `${growth.lastMb.toFixed(0)} MiB`,
      baseline: `first quarter ${growth.firstMb.toFixed(0)} MiB`,
      comparison: `${growth.percent.toFixed(1)} %`,
      target: checkTarget(
        growth.percent,
        atMost(limits.maxGrowthPercent, "% growth"),
      ),
    },
    {
      measurement: "gRPC health during 100 concurrent calls, p99",
      result: formatUs(healthUs),
      baseline: `idle echo ${formatUs(echoUs)}`,
      comparison: `${healthUs < echoUs ? "" : "+"}${formatUs(healthUs - echoUs)}`,
      target: checkTarget(healthUs / 1000, atMost(limits.maxHealthMs, "ms")),
    },
    {
      measurement: "exit code on SIGTERM",
      result: exitCode === null ? "none" : exitCode.toString(),
      baseline: "",
      comparison: "",
      target: checkTarget(exitCode ?? NaN, atMost(0, "")),
    },
  ];
}

/** Whether every row met its target. */
export function isMet(rows: readonly Row[]): boolean {
  return rows.every(({ target }) => target.endsWith(": met"));
}

/**
 * Requires a reload for only half of the swaps, because the server can miss one of two close swaps.
 */
function reloadRow(what: string, count: ReloadCount, swaps: number): Row {
  const refused = count.refused > 0;
  return {
    ...countRow(`reloads of the ${what}`, count.ok),
    baseline: `${swaps} swaps, ${count.refused} refused`,
    target: checkTarget(
      refused ? NaN : count.ok,
      atLeast(Math.max(1, Math.floor(swaps / 2)), "and none refused"),
    ),
  };
}

function countRow(measurement: string, count: number) {
  return {
    measurement,
    result: count.toString(),
    baseline: "",
    comparison: "",
  };
}

function atMost(limit: number, unit: string) {
  return { kind: "at-most", limit, unit } as const;
}

function atLeast(limit: number, unit: string) {
  return { kind: "at-least", limit, unit } as const;
}

function median(samples: readonly number[]): number {
  return percentile(ascending(samples), 50);
}
