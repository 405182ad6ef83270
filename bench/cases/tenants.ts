import { join } from "node:path";

import { type Bench, BIG_TIMEOUT, type Case } from "../bench.js";
import { requireSuccess } from "../cold-start.js";
import { connectFunction } from "../../test/support/harness/client.js";
import { cpuUs } from "../process-usage.js";
import {
  type RequestParts,
  runFunctionRequest,
  smallState,
} from "../request.js";
import {
  type ServerProcess,
  startFunction,
  withServers,
} from "../../test/support/harness/server.js";
import { checkTarget, formatRatio, formatUs, type Row } from "../table.js";
import { typicalStep } from "./admission.js";

const FEW = 100;
const XRS = 10_000;
const COUNTS = [FEW, 2_000, XRS];
const ROUND_CALLS = 2_000;
/** Holds about 70% of the responses. */
const RESPONSE_CACHE_MB = 8;

/** CPU per call when tenants are called in rotation, which defeats an LRU cache that is too small. */
export const tenants: Case = {
  name: "tenants",
  run: async (bench) => [
    ...(await measure(bench, "in rotation", {})),
    ...(await measure(bench, "with a full response cache", {
      cacheMaxAge: "1h",
    })),
  ],
};

async function measure(
  bench: Bench,
  label: string,
  parts: Partial<RequestParts>,
): Promise<Row[]> {
  const { policyFile, step } = await typicalStep(bench);
  const { path } = bench.guests.echo;
  const requests = COUNTS.map((count) =>
    Array.from({ length: XRS }, (_, index) =>
      runFunctionRequest({
        ...step,
        ...parts,
        modulePath: path,
        timeout: BIG_TIMEOUT,
        observed: smallState(
          { module: path },
          { namespace: `team-${index % count}`, name: `xr-${index}` },
        ),
      }),
    ),
  );
  const starting = COUNTS.map((count) =>
    startFunction({
      moduleDir: bench.moduleDir,
      cacheDir: join(bench.workDir, `tenants-${count}`),
      flags: [
        `--sandbox-policy-file=${policyFile}`,
        `--response-cache-size=${RESPONSE_CACHE_MB}`,
      ],
    }),
  );
  // Whole rotations, because hits and misses are not spread evenly over the rounds.
  const warmUpRounds = XRS / ROUND_CALLS;
  const rounds = warmUpRounds * (bench.quick ? 1 : 3);
  const meansUs = COUNTS.map(() => 0);
  await withServers(starting, async (servers) => {
    for (let round = 0; round < warmUpRounds + rounds; round++)
      for (const [at, server] of servers.entries()) {
        const us = await roundUs(server, requests[at] ?? [], round);
        if (round >= warmUpRounds)
          meansUs[at] = (meansUs[at] ?? 0) + us / rounds;
      }
  });
  const [fewUs = NaN, ...manyUs] = meansUs;
  return manyUs.map((us, at) => ({
    measurement: `${String(COUNTS[at + 1])} tenants ${label}: CPU per call`,
    result: formatUs(us),
    baseline: `${FEW} tenants ${formatUs(fewUs)}`,
    comparison: formatRatio(us / fewUs),
    target: checkTarget(us / fewUs, { kind: "at-most", limit: 1.2, unit: "×" }),
  }));
}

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
