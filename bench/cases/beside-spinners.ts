import { requestFile, type Bench, type Case } from "../bench.js";
import { requireAllOk } from "../load-client.js";
import { loopFor, LOOPING_CALLS } from "../looping-calls.js";
import { ascending, percentile } from "../percentile.js";
import {
  startFunction,
  withServers,
  type ServerProcess,
} from "../../test/support/harness/server.js";
import { formatRatio, formatUs, checkTarget, type Row } from "../table.js";

const SPIN_FOR_MS = 4000;

/** The latency of sequential calls to a tiny module, alone and while four modules loop forever. */
export const besideSpinners: Case = {
  name: "beside-spinners",
  async run(bench) {
    const tiny = await requestFile(bench, "echo", bench.guests.echo);
    const spin = await requestFile(bench, "spin", bench.guests.spin);
    const cacheDir = `${bench.workDir}/beside`;

    const { alone, beside } = await withServers(
      [startFunction({ moduleDir: bench.moduleDir, cacheDir })],
      ([server]) => alternate(bench, server, tiny, spin),
    );

    return [50, 99].map((percent): Row => {
      const [oursUs, aloneUs] = [
        percentile(beside, percent),
        percentile(alone, percent),
      ];
      return {
        measurement: `tiny-v1 with ${LOOPING_CALLS} looping modules, p${percent}`,
        result: formatUs(oursUs),
        baseline: `alone ${formatUs(aloneUs)}`,
        comparison: formatRatio(oursUs / aloneUs),
        target:
          percent === 99
            ? checkTarget(oursUs / aloneUs, {
                kind: "at-most",
                limit: 3,
                unit: "× alone",
              })
            : "",
      };
    });
  },
};

async function alternate(
  bench: Bench,
  server: ServerProcess | undefined,
  tiny: string,
  spin: string,
): Promise<{ alone: number[]; beside: number[] }> {
  const address = server?.address ?? "";
  const alone: number[] = [];
  const beside: number[] = [];
  await tinyCalls(bench, address, tiny, 500);
  for (let round = 0; round < (bench.quick ? 1 : 4); round++) {
    alone.push(...(await tinyCalls(bench, address, tiny, 500)));
    const [quick] = await Promise.all([
      tinyCalls(bench, address, tiny, 500),
      // This outlasts the measured calls.
      loopFor(bench, address, spin, SPIN_FOR_MS + 1000),
    ]);
    beside.push(...quick);
  }
  return { alone: ascending(alone), beside: ascending(beside) };
}

async function tinyCalls(
  bench: Bench,
  address: string,
  requestFile: string,
  count: number,
): Promise<readonly number[]> {
  const results = await bench.client.load({
    targets: [{ name: "tiny", address, method: "v1", requestFile }],
    rounds: 1,
    roundCalls: count,
    warmupCalls: 0,
    concurrency: 1,
    deadlineMs: 10_000,
    maxDurationMs: SPIN_FOR_MS,
  });
  return requireAllOk(results)[0]?.samplesUs ?? [];
}
