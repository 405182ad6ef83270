import { readdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";

import pLimit from "p-limit";

import { type Bench, BIG_TIMEOUT, type Case, requestFile } from "../bench.js";
import { connectFunction } from "../function-client.js";
import { allGood, type TargetResult } from "../load-client.js";
import { ascending, percentile } from "../percentile.js";
import { realisticStates } from "../realistic-state.js";
import { runFunctionRequest, smallState } from "../request.js";
import { startFunction, withServers } from "../server-process.js";
import { judge, type Row } from "../table.js";

/** Who comes later has an advantage of some percent. */
const ORDER = ["without", "with", "with", "without"] as const;
const XRS = 500;
/** Crossplane's default `--max-concurrent-reconciles`. */
const RECONCILES_AT_ONCE = 100;
const GIVE_UP_MS = 120_000;

/** How soon a recording is complete, and what `--record-dir` costs a saturated server. */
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

/** From the first of 500 calls until all are on disk. */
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
    await pLimit(RECONCILES_AT_ONCE).map(requests, async (request) => {
      await client.call(request);
    });
    client.close();
    const callsMs = elapsedMs();
    while (count() < XRS && elapsedMs() < GIVE_UP_MS) await setTimeout(100);
    const seconds = elapsedMs() / 1_000;
    return {
      what: `${XRS} XRs with ${resources} resources on disk after one call each`,
      ours: `${count()} in ${seconds.toFixed(1)} s`,
      beside: `the calls ${(callsMs / 1_000).toFixed(1)} s`,
      ratio: `${(elapsedMs() / callsMs).toFixed(1)} ×`,
      target: judge(seconds, { kind: "at-most", limit: 30, unit: "s" }),
    };
  });
}

/** The median of many short turns, because other load on the machine varies more than the effect. */
async function throughput(
  bench: Bench,
  what: string,
  roundCalls: number,
  observed: Uint8Array,
): Promise<Row> {
  const request = await requestFile(bench, "recording", bench.guests.echo, {
    observed,
  });
  const turns = await withServers(
    [
      start(bench, "without-recording", false),
      start(bench, "with-recording", true),
    ],
    async ([without, recording]) => {
      const addresses = {
        without: without?.address ?? "",
        with: recording?.address ?? "",
      };
      const turns: Turn[] = [];
      while (turns.length < (bench.quick ? 5 : 40)) {
        const results = await bench.client.load({
          targets: ORDER.map((name, at) => ({
            name: `${name}-${at}`,
            ...{ address: addresses[name], method: "v1" },
            requestFile: request,
          })),
          ...{ rounds: 1, roundCalls, warmupCalls: 200 },
          ...{ concurrency: 64, deadlineMs: 10_000, maxDurationMs: 60_000 },
        });
        turns.push(turnOf(allGood(results)));
      }
      return turns;
    },
  );
  const middle = (figure: (turn: Turn) => number) =>
    percentile(ascending(turns.map(figure)), 50);
  const lost = middle((turn) => (1 - turn.with / turn.without) * 100);
  return {
    what: `throughput ${what} with --record-dir, 64 at once`,
    ours: `${middle((turn) => turn.with).toFixed(0)} /s`,
    beside: `without ${middle((turn) => turn.without).toFixed(0)} /s`,
    ratio: `${(-lost).toFixed(1)} %`,
    target: judge(lost, { kind: "at-most", limit: 2, unit: "% less" }),
  };
}

/** Calls a second. */
type Turn = Readonly<Record<(typeof ORDER)[number], number>>;

function turnOf(results: readonly TargetResult[]): Turn {
  const rateOf = (name: keyof Turn) => {
    const own = results.filter((_, at) => ORDER[at] === name);
    const seconds = own.map((one) => 1 / one.requestsPerSecond);
    return own.length / seconds.reduce((sum, one) => sum + one, 0);
  };
  return { without: rateOf("without"), with: rateOf("with") };
}
