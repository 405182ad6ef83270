import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import type { Bench, Case } from "../bench.js";
import { ascending, percentile } from "../percentile.js";
import { startFunction } from "../../test/support/harness/server.js";
import { formatUs, checkTarget } from "../table.js";

const POLICY = `
permit (principal, action == Action::"setEnv", resource)
when { ["LOG_LEVEL", "REGION"].containsAll(context.keys) };
permit (principal, action == Action::"pullModule", resource)
when { resource in Repository::"ghcr.io/example" && principal.namespace like "team-*" };
`;

/** The server's startup time, with and without an operator policy. */
export const start: Case = {
  name: "start",
  async run(bench) {
    const file = join(bench.workDir, "start.cedar");
    await writeFile(file, POLICY);
    const withPolicy: number[] = [];
    const without: number[] = [];
    for (let run = 0; run < (bench.quick ? 5 : 15); run++) {
      without.push(await timeStart(bench, []));
      withPolicy.push(await timeStart(bench, ["--sandbox-policy-file", file]));
    }
    const resultUs = percentile(ascending(withPolicy), 50);
    const baselineUs = percentile(ascending(without), 50);
    return [
      {
        measurement: "startup until listening, with an operator policy, p50",
        result: formatUs(resultUs),
        baseline: `without ${formatUs(baselineUs)}`,
        comparison: `+${formatUs(resultUs - baselineUs)}`,
        target: checkTarget((resultUs - baselineUs) / 1_000, {
          kind: "at-most",
          limit: 300,
          unit: "ms more",
        }),
      },
    ];
  },
};

async function timeStart(
  { moduleDir, workDir }: Bench,
  flags: readonly string[],
): Promise<number> {
  const cacheDir = join(workDir, "start");
  const startedAtMs = performance.now();
  const server = await startFunction({ moduleDir, cacheDir, flags });
  const us = (performance.now() - startedAtMs) * 1_000;
  await server.stop();
  return us;
}
