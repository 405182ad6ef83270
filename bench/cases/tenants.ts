import { join } from "node:path";

import { BIG_TIMEOUT, type Case } from "../bench.js";
import { requireSuccess } from "../cold-start.js";
import { connectFunction } from "../function-client.js";
import { ascending, percentile } from "../percentile.js";
import { cpuUs } from "../process-usage.js";
import { runFunctionRequest, smallState } from "../request.js";
import {
  type ServerProcess,
  startFunction,
  withServers,
} from "../server-process.js";
import { checkTarget, formatRatio, formatUs } from "../table.js";
import { typicalStep } from "./admission.js";

const FEW = 100;
const MANY = [2_000, 10_000];
const ROUND_CALLS = 2_000;

/** CPU per call when tenants are called in rotation, which defeats an LRU cache that is too small. */
export const tenants: Case = {
  name: "tenants",
  async run(bench) {
    const { policyFile, step } = await typicalStep(bench);
    const { path } = bench.guests.echo;
    const requests = Array.from({ length: Math.max(...MANY) }, (_, index) =>
      runFunctionRequest({
        ...step,
        modulePath: path,
        timeout: BIG_TIMEOUT,
        observed: smallState({ module: path }, { namespace: `team-${index}` }),
      }),
    );
    const counts = [FEW, ...MANY];
    const starting = counts.map((count) =>
      startFunction({
        moduleDir: bench.moduleDir,
        cacheDir: join(bench.workDir, `tenants-${count}`),
        flags: ["--sandbox-policy-file", policyFile],
      }),
    );
    const warmUpRounds = requests.length / ROUND_CALLS;
    const rounds = warmUpRounds + (bench.quick ? 3 : 9);
    const samples = counts.map((): number[] => []);
    await withServers(starting, async (servers) => {
      for (let round = 0; round < rounds; round++)
        for (const [at, server] of servers.entries())
          samples[at]?.push(
            await roundUs(server, requests.slice(0, counts[at]), round),
          );
    });
    const [fewUs = NaN, ...manyUs] = samples.map((all) =>
      percentile(ascending(all.slice(warmUpRounds)), 50),
    );
    return manyUs.map((us, at) => ({
      measurement: `${String(MANY[at])} tenants in rotation: CPU per call`,
      result: formatUs(us),
      baseline: `${FEW} tenants ${formatUs(fewUs)}`,
      comparison: formatRatio(us / fewUs),
      target: checkTarget(us / fewUs, {
        kind: "at-most",
        limit: 1.2,
        unit: "×",
      }),
    }));
  },
};

/** Continues the rotation where the previous round ended. */
async function roundUs(
  { address, pid }: ServerProcess,
  requests: readonly Uint8Array[],
  round: number,
): Promise<number> {
  const client = connectFunction(address);
  try {
    const before = cpuUs(pid);
    for (let call = 0; call < ROUND_CALLS; call++) {
      const request = requests[(round * ROUND_CALLS + call) % requests.length];
      requireSuccess(await client.call(request ?? new Uint8Array()));
    }
    return (cpuUs(pid) - before) / ROUND_CALLS;
  } finally {
    client.close();
  }
}
