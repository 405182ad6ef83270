import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";

import { type Case, EXAMPLE_CONFIG } from "../bench.js";
import { requireWork, type Side, withSides } from "../cpu-per-call.js";
import { ascending, percentile } from "../percentile.js";
import { cpuUs, wakeUps } from "../process-usage.js";
import { realisticStates } from "../realistic-state.js";
import { runFunctionRequest } from "../request.js";
import { startFunction } from "../../test/support/harness/server.js";
import { shuffleMaps } from "../shuffle-maps.js";
import { checkTarget, formatRatio, formatUs, type Row } from "../table.js";
import { buildTemplate, startNative, templateDir } from "../templates.js";

/** A pod at one call per second has served this many after an hour. */
const WARM_UP_CALLS = 3_600;
const ROUND_SECONDS = 10;
const STATES = realisticStates(1);

/** One small call per second, and no calls. Timers and cold CPU caches matter only here. */
export const sparse: Case = {
  name: "sparse",
  async run(bench) {
    const moduleDir = join(await buildTemplate("rust"), "out");
    const step = {
      modulePath: "greeter.wasm",
      timeout: "30s",
      config: EXAMPLE_CONFIG,
    };
    return await withSides(async (sideOf) => {
      const nativeServer = await startNative("go", templateDir("go"));
      const native = sideOf(nativeServer, { ...step, isNative: true });
      const cacheDir = join(bench.workDir, "sparse");
      const wasm = sideOf(await startFunction({ moduleDir, cacheDir }), step);
      return [
        await callRow([wasm, native], bench.quick ? 3 : 9),
        await idleRow(wasm.pid),
      ];
    });
  },
};

/** Counts all CPU of each server, including the time between calls. */
async function callRow(sides: readonly Side[], rounds: number): Promise<Row> {
  for (const side of sides)
    for (let calls = 0; calls < WARM_UP_CALLS; calls++) await call(side);
  const samples: number[][] = [];
  for (let round = 0; round < rounds; round++) {
    const before = sides.map(({ pid }) => cpuUs(pid));
    for (let second = 0; second < ROUND_SECONDS; second++)
      for (const side of sides)
        await Promise.all([call(side), delay(1_000 / sides.length)]);
    samples.push(sides.map(({ pid }, at) => cpuUs(pid) - (before[at] ?? NaN)));
  }
  const [moduleUs = NaN, nativeUs = NaN] = sides.map((_, at) => {
    const totals = samples.map((sample) => sample[at] ?? NaN);
    return percentile(ascending(totals), 50) / ROUND_SECONDS;
  });
  return {
    measurement: "rust, 1 resource, 1 call per second: CPU per call",
    result: formatUs(moduleUs),
    baseline: `native go ${formatUs(nativeUs)}`,
    comparison: formatRatio(moduleUs / nativeUs),
    target: checkTarget(moduleUs / nativeUs, {
      kind: "at-most",
      limit: 3,
      unit: "× native",
    }),
  };
}

async function call({ client, step }: Side): Promise<void> {
  const request = shuffleMaps(runFunctionRequest({ ...step, ...STATES }));
  requireWork(await client.call(request), 1);
}

async function idleRow(pid: number): Promise<Row> {
  const seconds = 2 * ROUND_SECONDS;
  const before = wakeUps(pid);
  await delay(seconds * 1_000);
  const rate = (wakeUps(pid) - before) / seconds;
  return {
    measurement: "idle server: wake-ups of all threads",
    result: `${rate.toFixed(1)} /s`,
    baseline: "",
    comparison: "",
    target: checkTarget(rate, { kind: "at-most", limit: 10, unit: "/s" }),
  };
}
