/** The rows of the sweep's report. */
import { formatRatio, formatUs, type Row } from "../table.js";
import type { Cost } from "./search.js";
import type { SeriesResult } from "./series/series.js";

const REPORTED = 10;

/** Returns the longest blocks, the largest peaks, and every other failure. */
export function inflationRows(costs: readonly Cost[]): Row[] {
  const top = (key: "blockMs" | "peakMb") =>
    costs.toSorted((a, b) => b[key] - a[key]).slice(0, REPORTED);
  const longest = top("blockMs");
  const largest = top("peakMb");
  const otherFailures = costs.filter(
    (cost) =>
      cost.failure !== null &&
      !longest.includes(cost) &&
      !largest.includes(cost),
  );
  return [
    ...[...longest, ...otherFailures].map(blockRow),
    // An input in both lists fails once.
    ...largest.map((cost) => peakRow(cost, !longest.includes(cost))),
  ];
}

function blockRow({ input, blockMs, tenthMs, peakMb, failure }: Cost): Row {
  const hasTenth = tenthMs > 0;
  return {
    measurement: `block: ${input}`,
    result: `${formatUs(1000 * blockMs)}, peak ${formatMb(peakMb)}`,
    baseline: hasTenth ? `a tenth ${formatUs(1000 * tenthMs)}` : "",
    comparison: hasTenth ? formatRatio(blockMs / tenthMs) : "",
    target: failure ?? "met",
    isFailure: failure !== null,
  };
}

function peakRow(
  { input, peakMb, beforeMb, failure }: Cost,
  mayFail: boolean,
): Row {
  return {
    measurement: `peak: ${input}`,
    result: formatMb(peakMb),
    baseline: `before ${formatMb(beforeMb)}`,
    comparison: `+${formatMb(peakMb - beforeMb)}`,
    target: failure ?? "met",
    isFailure: mayFail && failure !== null,
  };
}

export function seriesRow(
  name: string,
  { keptMb, allowanceMb, peakMb, failure }: SeriesResult,
): Row {
  return {
    measurement: name,
    result: `kept ${formatMb(keptMb)}, peak ${formatMb(peakMb)}`,
    baseline: `allowance ${formatMb(allowanceMb)}`,
    comparison: formatRatio(keptMb / allowanceMb),
    target: failure ?? "met",
    isFailure: failure !== null,
  };
}

function formatMb(mebibytes: number): string {
  return `${mebibytes.toFixed(0)} MiB`;
}
