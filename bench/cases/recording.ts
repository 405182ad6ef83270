import { readdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";

import pLimit from "p-limit";

import { type Bench, BIG_TIMEOUT, type Case, requestFile } from "../bench.js";
import { connectFunction } from "../../test/support/harness/client.js";
import { requireAllOk, type TargetResult } from "../load-client.js";
import { ascending, percentile } from "../percentile.js";
import { realisticStates } from "../realistic-state.js";
import { runFunctionRequest, smallState } from "../request.js";
import {
  startFunction,
  withServers,
} from "../../test/support/harness/server.js";
import { checkTarget, type Row } from "../table.js";

/** A symmetric order, because the server that is measured later is a few percent faster. */
const ORDER = ["without", "with", "with", "without"] as const;
const XRS = 500;
/** Crossplane's default `--max-concurrent-reconciles`. */
const CONCURRENT_RECONCILES = 100;
const GIVE_UP_MS = 120_000;

/**
 * Measures how soon a recording is complete, and how much throughput `--record-dir` costs a
 * saturated server.
 */
export const recording: Case = {
  name: "recording",
  async run(bench) {
    return [
      await completion(bench, 10),
      await completion(bench, 50),
      await throughput(bench, "tiny-v1", 2_000, smallState()),
      await throughput(
        bench,
        "10 resources",
        1_000,
        realisticStates(10).observed,
      ),
    ];
  },
};

function start(
  { moduleDir, workDir }: Bench,
  name: string,
  isRecording: boolean,
) {
  const flags = isRecording
    ? ["--record-dir", join(workDir, `${name}-recorded`)]
    : [];
  return startFunction({ moduleDir, cacheDir: join(workDir, name), flags });
}

/** Measures the time from the first of 500 calls until all are on disk. */
async function completion(bench: Bench, resources: number): Promise<Row> {
  const name = `completion-${resources}`;
  const { observed } = realisticStates(resources);
  const composed = observed.subarray(smallState().length);
  const requests = Array.from({ length: XRS }, (_, index) =>
    runFunctionRequest({
      modulePath: bench.guests.echo.path,
      timeout: BIG_TIMEOUT,
      observed: Buffer.concat([
        smallState({}, { name: `xr-${index}`, generation: 1 }),
        composed,
      ]),
    }),
  );
  const count = () =>
    readdirSync(join(bench.workDir, `${name}-recorded`)).filter((file) =>
      file.endsWith(".json"),
    ).length;
  return await withServers([start(bench, name, true)], async ([server]) => {
    const client = connectFunction(server?.address ?? "");
    const startedMs = performance.now();
    const elapsedMs = () => performance.now() - startedMs;
    await pLimit(CONCURRENT_RECONCILES).map(requests, async (request) => {
      await client.call(request);
    });
    client.close();
    const callsMs = elapsedMs();
    while (count() < XRS && elapsedMs() < GIVE_UP_MS) await setTimeout(100);
    const seconds = elapsedMs() / 1_000;
    return {
      measurement: `${XRS} XRs with ${resources} resources on disk after one call each`,
      result: `${count()} in ${seconds.toFixed(1)} s`,
      baseline: `the calls ${(callsMs / 1_000).toFixed(1)} s`,
      comparison: `${(elapsedMs() / callsMs).toFixed(1)} ×`,
      target: checkTarget(seconds, { kind: "at-most", limit: 30, unit: "s" }),
    };
  });
}

/**
 * Reports the median of many short rounds, because other load on the machine varies more than the
 * effect.
 */
async function throughput(
  bench: Bench,
  what: string,
  roundCalls: number,
  observed: Uint8Array,
): Promise<Row> {
  const request = await requestFile(bench, "recording", bench.guests.echo, {
    observed,
  });
  const rounds = await withServers(
    [
      start(bench, "without-recording", false),
      start(bench, "with-recording", true),
    ],
    async ([without, recording]) => {
      const addresses = {
        without: without?.address ?? "",
        with: recording?.address ?? "",
      };
      const rounds: Round[] = [];
      while (rounds.length < (bench.quick ? 5 : 40)) {
        const results = await bench.client.load({
          targets: ORDER.map((name, at) => ({
            name: `${name}-${at}`,
            address: addresses[name],
            method: "v1",
            requestFile: request,
          })),
          rounds: 1,
          roundCalls,
          warmupCalls: 200,
          concurrency: 64,
          deadlineMs: 10_000,
          maxDurationMs: 60_000,
        });
        rounds.push(roundOf(requireAllOk(results)));
      }
      return rounds;
    },
  );
  const median = (figure: (round: Round) => number) =>
    percentile(ascending(rounds.map(figure)), 50);
  const lost = median((round) => (1 - round.with / round.without) * 100);
  return {
    measurement: `throughput ${what} with --record-dir, 64 concurrent`,
    result: `${median((round) => round.with).toFixed(0)} /s`,
    baseline: `without ${median((round) => round.without).toFixed(0)} /s`,
    comparison: `${(-lost).toFixed(1)} %`,
    target: checkTarget(lost, { kind: "at-most", limit: 2, unit: "% less" }),
  };
}

/** Calls per second in one round. */
type Round = Readonly<Record<(typeof ORDER)[number], number>>;

function roundOf(results: readonly TargetResult[]): Round {
  const rateOf = (name: keyof Round) => {
    const own = results.filter((_, at) => ORDER[at] === name);
    const seconds = own.map((one) => 1 / one.requestsPerSecond);
    return own.length / seconds.reduce((sum, one) => sum + one, 0);
  };
  return { without: rateOf("without"), with: rateOf("with") };
}
