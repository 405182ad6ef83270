import type { RunLimits, RunUsage } from "../../../common/ports.js";

/** Formats a run's time and memory beside its limits. */
export function usageText(usage: RunUsage, limits: RunLimits): string {
  const time = `${usage.computeMs.toFixed(1)} ms of ${limits.timeoutMs} ms`;
  const memory = `${mebibytes(usage.memoryBytes)} of ${mebibytes(limits.memoryBytes)}`;
  return `time ${time}, memory ${memory}`;
}

function mebibytes(bytes: number): string {
  return `${Math.ceil((10 * bytes) / 2 ** 20) / 10} MiB`;
}
