import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";

import { type Bench, BIG_TIMEOUT, type Case } from "../bench.js";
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
import { ROUND_CALLS, roundUs } from "./tenants.js";

/** V8's own tiering budget in Node 20, and from Node 22. */
const V8_BUDGET = process.versions.v8.startsWith("11.")
  ? 1_800_000
  : 13_000_000;
const IDLE_CPU_US = 20_000;

/** Compares the server with one in which V8 optimizes Cedar's WebAssembly as early as by default. */
export const cedarTiering: Case = {
  name: "cedar-tiering",
  async run(bench) {
    const { policyFile, step } = await typicalStep(bench);
    const variants = [[], [`--wasm-tiering-budget=${V8_BUDGET}`]];
    const starting = variants.map((nodeFlags, at) =>
      startFunction({
        moduleDir: bench.moduleDir,
        cacheDir: join(bench.workDir, `cedar-tiering-${at}`),
        flags: [`--sandbox-policy-file=${policyFile}`],
        nodeFlags,
      }),
    );
    return await withServers(starting, async (servers) => {
      const startUs = await Promise.all(servers.map(cpuUntilIdleUs));
      const rounds: number[][] = [];
      while (rounds.length < (bench.quick ? 3 : 10)) {
        const requests = newTenants(bench, step, rounds.length);
        // Concurrently, so that a change in the machine's speed affects both servers.
        const calls = servers.map((server) => roundUs(server, requests, 0));
        rounds.push(await Promise.all(calls));
      }
      return [
        rowOf("start with an operator policy: CPU", startUs, 1),
        rowOf("uncached decisions, first round: CPU per call", rounds[0], 1.05),
        rowOf(
          "uncached decisions, last round: CPU per call",
          rounds.at(-1),
          1.05,
        ),
      ];
    });
  },
};

/** Each request has a new namespace, so none of its decisions is cached. */
function newTenants(
  bench: Bench,
  step: Partial<RequestParts>,
  round: number,
): Uint8Array[] {
  const { path } = bench.guests.echo;
  return Array.from({ length: ROUND_CALLS }, (_, index) =>
    runFunctionRequest({
      ...step,
      modulePath: path,
      timeout: BIG_TIMEOUT,
      observed: smallState(
        { module: path },
        { namespace: `team-${round}-${index}`, name: "xr" },
      ),
    }),
  );
}

/** V8 keeps optimizing in the background after the server is ready. */
async function cpuUntilIdleUs({ pid }: ServerProcess): Promise<number> {
  for (;;) {
    const before = cpuUs(pid);
    await delay(1_000);
    if (cpuUs(pid) - before < IDLE_CPU_US) return before;
  }
}

function rowOf(
  measurement: string,
  timesUs: readonly number[] | undefined,
  limit: number,
): Row {
  const [us = NaN, defaultUs = NaN] = timesUs ?? [];
  return {
    measurement,
    result: formatUs(us),
    baseline: `V8's default ${formatUs(defaultUs)}`,
    comparison: formatRatio(us / defaultUs),
    target: checkTarget(us / defaultUs, { kind: "at-most", limit, unit: "×" }),
  };
}
