import { join } from "node:path";

import { PROGRAM } from "../../test/support/harness/command.js";
import {
  type ServerProcess,
  startFunction,
} from "../../test/support/harness/server.js";
import {
  BASELINE_PROGRAM,
  type Bench,
  BIG_TIMEOUT,
  type Case,
  FIRST_CALL_MS,
  requestFile,
} from "../bench.js";
import { requireAllOk } from "../load-client.js";
import { cpuUs } from "../process-usage.js";
import { formatUs, ratioRow, type Row } from "../table.js";
import { prepareHook } from "./restricted.js";

const BY_NAME = `permit (principal, action == Action::"composeResource", resource)
when { context.name != "" };`;
const CONCURRENCY = 16;
/** Leaves room for the noise between two runs of one build. */
const MAX_CPU_RATIO = 1.05;

/**
 * The CPU time and the throughput of ordinary calls, compared with `BASELINE_PROGRAM`. Without that, it
 * compares this build with itself, which shows the noise. The module has a fixed response, so nearly
 * all of the time is the runtime's.
 */
export const baseline: Case = {
  name: "baseline",
  async run(bench) {
    const { compositionPolicy, hook, parts, policyFile } =
      await prepareHook(bench);
    const pinned = { ...parts, module: { path: hook.path } };
    const steps = {
      "no policy": pinned,
      "a response policy": { ...pinned, compositionPolicy: BY_NAME },
      "the restricted profile": {
        ...parts,
        compositionPolicy,
        profile: "restricted",
      },
    } as const;
    const servers: ServerProcess[] = [];
    try {
      for (const program of [PROGRAM, BASELINE_PROGRAM ?? PROGRAM])
        servers.push(
          await startFunction({
            program,
            moduleDir: bench.moduleDir,
            cacheDir: join(bench.workDir, `baseline-${servers.length}`),
            flags: ["--memory-budget=4Gi", "--sandbox-policy-file", policyFile],
          }),
        );
      const rows: Row[] = [];
      for (const [name, step] of Object.entries(steps)) {
        const request = await requestFile(bench, "baseline", hook, {
          ...step,
          timeout: BIG_TIMEOUT,
        });
        rows.push(...(await compare(bench, servers, request, name)));
      }
      return rows;
    } finally {
      for (const server of servers) await server.stop();
    }
  },
};

async function compare(
  { client, quick }: Bench,
  servers: readonly ServerProcess[],
  request: string,
  name: string,
): Promise<Row[]> {
  const plan = {
    targets: servers.map(({ address }, at) => ({
      name: `server-${at}`,
      address,
      method: "v1",
      requestFile: request,
    })),
    rounds: quick ? 10 : 40,
    roundCalls: 200,
    warmupCalls: 0,
    concurrency: CONCURRENCY,
    deadlineMs: FIRST_CALL_MS,
    maxDurationMs: FIRST_CALL_MS,
  };
  // The warm-up is a separate load, so that its CPU time is not counted.
  requireAllOk(await client.load({ ...plan, rounds: 5 }));
  const beforeUs = servers.map(({ pid }) => cpuUs(pid));
  const results = requireAllOk(await client.load(plan));
  const perCallUs = servers.map(
    ({ pid }, at) =>
      (cpuUs(pid) - (beforeUs[at] ?? NaN)) / (plan.rounds * plan.roundCalls),
  );
  const subject = `50 resources, ${name}`;
  const against = BASELINE_PROGRAM ? "BASELINE_PROGRAM" : "this build";
  return [
    ratioRow(
      `${subject}: CPU per call`,
      perCallUs,
      formatUs,
      against,
      MAX_CPU_RATIO,
    ),
    ratioRow(
      `${subject}: throughput, ${CONCURRENCY} concurrent`,
      results.map(({ requestsPerSecond }) => requestsPerSecond),
      (rate) => `${rate.toFixed(0)} /s`,
      against,
    ),
  ];
}
