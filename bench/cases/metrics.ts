import { readFileSync } from "node:fs";
import type { Profiler } from "node:inspector";
import { join } from "node:path";

import {
  startFunction,
  withServers,
} from "../../test/support/harness/server.js";
import { type Case, requestFile } from "../bench.js";
import { requireAllOk } from "../load-client.js";
import { cpuUs } from "../process-usage.js";
import { smallState } from "../request.js";
import { checkTarget, formatUs } from "../table.js";

const RECORDING_FUNCTIONS = new Set(["requestEnded", "runEnded"]);

/**
 * The CPU that the smallest call spends on request and run metrics, with `--metrics-by-module`. It
 * is read from one server's profile, because two identical servers differ by more than the target.
 */
export const metrics: Case = {
  name: "metrics",
  async run(bench) {
    const { client, guests, moduleDir, quick, workDir } = bench;
    const file = await requestFile(bench, "metrics", guests.echo, {
      observed: smallState(),
    });
    const calls = quick ? 20_000 : 60_000;
    const starting = startFunction({
      moduleDir,
      cacheDir: join(workDir, "metrics"),
      flags: ["--metrics-by-module"],
      nodeFlags: [
        "--cpu-prof",
        `--cpu-prof-dir=${workDir}`,
        "--cpu-prof-name=profile.json",
      ],
    });
    const totalUs = await withServers([starting], async () => {
      const { address, pid } = await starting;
      const beforeUs = cpuUs(pid);
      const results = await client.load({
        targets: [
          { name: "tiny-v1", address, method: "v1", requestFile: file },
        ],
        rounds: 1,
        roundCalls: calls,
        warmupCalls: 0,
        concurrency: 1,
        deadlineMs: 10_000,
        maxDurationMs: 600_000,
      });
      requireAllOk(results);
      return cpuUs(pid) - beforeUs;
    });
    const profile = readFileSync(join(workDir, "profile.json"), "utf8");
    const metricsUs = recordingUs(JSON.parse(profile) as Profiler.Profile);
    const percent = (100 * metricsUs) / totalUs;
    return [
      {
        measurement: "request and run metrics, also by module: CPU per call",
        result: formatUs(metricsUs / calls),
        baseline: `tiny-v1 ${formatUs(totalUs / calls)}`,
        comparison: `${percent.toFixed(1)} %`,
        target: checkTarget(percent, { kind: "at-most", limit: 2, unit: "%" }),
      },
    ];
  },
};

/** The time in {@link RECORDING_FUNCTIONS} and their callees. */
function recordingUs({
  nodes,
  samples = [],
  timeDeltas = [],
}: Profiler.Profile): number {
  const included = new Set<number>();
  // A profile lists each node before its children.
  for (const { callFrame, children = [], id } of nodes) {
    if (RECORDING_FUNCTIONS.has(callFrame.functionName)) included.add(id);
    if (included.has(id)) for (const child of children) included.add(child);
  }
  if (included.size === 0) throw new Error("the profile has no metrics code");
  return timeDeltas
    .filter((_, index) => included.has(samples[index] ?? 0))
    .reduce((sum, us) => sum + us, 0);
}
