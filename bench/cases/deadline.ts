import { defaultEngineWorkers } from "../../src/config/config.js";
import { requestFile, type Bench, type Case } from "../bench.js";
import { percentile } from "../percentile.js";
import { fatalIn } from "../response.js";
import {
  startFunction,
  withServers,
  type ServerProcess,
} from "../../test/support/harness/server.js";
import { formatUs, checkTarget, type Row } from "../table.js";

const TIMEOUT_MS = 100;

/**
 * Measures how long after `limits.timeout` the caller of a looping module gets its response. The
 * limit counts only the module's own compute time, so modules that share a worker take longer in
 * wall-clock time. The baseline column shows that wait.
 */
export const deadline: Case = {
  name: "deadline",
  async run(bench) {
    const file = await requestFile(bench, "spin", bench.guests.spin, {
      timeout: `${TIMEOUT_MS}ms`,
    });
    const workers = defaultEngineWorkers();
    const starting = startFunction({
      moduleDir: bench.moduleDir,
      cacheDir: `${bench.workDir}/deadline`,
    });
    return withServers([starting], async ([server]) => [
      ...rows(1, workers, await spin(bench, server, file, 1)),
      ...rows(4, workers, await spin(bench, server, file, 4)),
    ]);
  },
};

/** Calls the looping module, checks that it returns a fatal result, and returns the latencies. */
async function spin(
  bench: Bench,
  server: ServerProcess | undefined,
  file: string,
  spinners: number,
): Promise<readonly number[]> {
  const address = server?.address ?? "";
  const [result] = await bench.client.load({
    targets: [{ name: "spin", address, method: "v1", requestFile: file }],
    rounds: 1,
    roundCalls: bench.quick ? 12 : 52,
    warmupCalls: 4,
    concurrency: spinners,
    deadlineMs: 10_000,
    maxDurationMs: 60_000,
  });
  const response = result?.firstResponse ?? null;
  if (response === null || fatalIn(response) === null) {
    const { codes, firstError } = result ?? {};
    throw new Error(
      `spin: expected a fatal result, got ${JSON.stringify(codes)} ${firstError}`,
    );
  }
  return result?.samplesUs ?? [];
}

function rows(
  spinners: number,
  workers: number,
  samplesUs: readonly number[],
): Row[] {
  const shareUs = Math.max(0, spinners / workers - 1) * TIMEOUT_MS * 1000;
  return [50, 99, 100].map((percent): Row => {
    const lateUs = percentile(samplesUs, percent) - TIMEOUT_MS * 1000;
    const beyondUs = lateUs - shareUs;
    const rank = percent === 100 ? "max" : `p${percent}`;
    return {
      measurement: `overrun of a ${TIMEOUT_MS} ms timeout, looping modules: ${spinners}, ${rank}`,
      result: formatUs(lateUs),
      baseline: `waiting for ${workers} worker(s) ${formatUs(shareUs)}`,
      comparison: `${beyondUs < 0 ? "-" : "+"}${formatUs(Math.abs(beyondUs))}`,
      target:
        percent === 50
          ? ""
          : checkTarget(lateUs / 1000, {
              kind: "at-most",
              limit: 20,
              unit: "ms",
            }),
    };
  });
}
