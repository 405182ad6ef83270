import { execFile } from "node:child_process";
import { promisify } from "node:util";

import { requestFile, type Bench, type Case } from "../bench.js";
import { variants } from "../guests.js";
import { requireAllOk } from "../load-client.js";
import {
  startFunction,
  withServers,
} from "../../test/support/harness/server.js";
import { checkTarget, type Row } from "../table.js";

const DIGESTS = 50;

/** Measures how much the resident set grows after the first 10% of many calls over many digests. */
export const memory: Case = {
  name: "memory",
  async run(bench) {
    const guests = await variants(bench.moduleDir, bench.guests.echo, DIGESTS);
    const files = await Promise.all(
      guests.map((guest) => requestFile(bench, guest.name, guest)),
    );
    const cacheDir = `${bench.workDir}/memory`;
    const totalCalls = bench.quick ? 10_000 : 100_000;

    return withServers(
      [startFunction({ moduleDir: bench.moduleDir, cacheDir })],
      async ([server]) => {
        const address = server?.address ?? "";
        const pid = server?.pid ?? 0;
        await callEach(bench, address, files, totalCalls / 10);
        const beforeMb = await residentMb(pid);
        await callEach(bench, address, files, (totalCalls / 10) * 9);
        const afterMb = await residentMb(pid);

        const growth = (afterMb / beforeMb - 1) * 100;
        const row: Row = {
          measurement: `resident set after ${totalCalls} calls over ${DIGESTS} digests`,
          result: `${afterMb.toFixed(0)} MiB`,
          baseline: `after 10% of the calls ${beforeMb.toFixed(0)} MiB`,
          comparison: `${growth.toFixed(1)} %`,
          target: checkTarget(growth, {
            kind: "at-most",
            limit: 10,
            unit: "% growth",
          }),
        };
        return [row];
      },
    );
  },
};

async function callEach(
  bench: Bench,
  address: string,
  files: readonly string[],
  calls: number,
): Promise<void> {
  const roundCalls = 20;
  const results = await bench.client.load({
    targets: files.map((file, index) => ({
      name: `digest-${index}`,
      address,
      method: "v1",
      requestFile: file,
    })),
    rounds: Math.ceil(calls / files.length / roundCalls),
    roundCalls,
    warmupCalls: 0,
    concurrency: 10,
    deadlineMs: 30_000,
    maxDurationMs: 300_000,
  });
  requireAllOk(results);
}

async function residentMb(pid: number): Promise<number> {
  const { stdout } = await promisify(execFile)("ps", [
    "-o",
    "rss=",
    "-p",
    pid.toString(),
  ]);
  return Number(stdout.trim()) / 1024;
}
