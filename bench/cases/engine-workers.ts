import { copyFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";

import { defaultEngineWorkers } from "../../src/config/config.js";
import { connectFunction } from "../../test/support/harness/client.js";
import { PROGRAM } from "../../test/support/harness/command.js";
import {
  type ServerProcess,
  startFunction,
  withServers,
} from "../../test/support/harness/server.js";
import {
  BASELINE_PROGRAM,
  type Bench,
  BIG_TIMEOUT,
  type Case,
  EXAMPLE_CONFIG,
  requestFile,
  TINY_TIMEOUT,
} from "../bench.js";
import { assemble, type Guest, variants } from "../guests.js";
import { requireAllOk, type TargetResult } from "../load-client.js";
import { loopFor, LOOPING_CALLS } from "../looping-calls.js";
import { ascending, percentile } from "../percentile.js";
import { cpuUs } from "../process-usage.js";
import { runFunctionRequest } from "../request.js";
import { fatalIn } from "../response.js";
import { checkTarget, formatUs, ratioRow, type Row } from "../table.js";
import { buildTemplate } from "../templates.js";

type Requests = Readonly<Record<"busy" | "spin" | "tiny", string>>;
/** One server's samples. Latencies are in microseconds. */
type Samples = Record<
  "cores" | "rate" | "tiny" | "busy" | "probe" | "spin" | "compile",
  number[]
>;

const CALLERS = 16;
const PHASE_MS = 2_000;
const PROBE_INTERVAL_MS = 50;
const MIN_CORE_SHARE = 0.9;
const MAX_COMPILE_RATIO = 2;
const BASELINE = BASELINE_PROGRAM ? "baseline" : "one worker fewer";

/**
 * Compares the default, a worker on every core, with `BASELINE_PROGRAM`, or else with one worker
 * fewer: the cores that a busy module uses, a cold compile beside it, and the latency of healthy steps
 * and probes beside looping modules.
 */
export const engineWorkers: Case = {
  name: "engine-workers",
  async run(bench) {
    const busy = await assemble(bench.moduleDir, "busy");
    const requests = {
      busy: await requestFile(bench, "busy", busy, { timeout: BIG_TIMEOUT }),
      spin: await requestFile(bench, "spin", bench.guests.spin),
      tiny: await requestFile(bench, "echo", bench.guests.echo),
    };
    const cold = await coldModules(bench);
    const workers = defaultEngineWorkers();
    const fewer = [`--engine-workers=${Math.max(1, workers - 1)}`];
    const sides = [
      { program: PROGRAM, flags: [] },
      BASELINE_PROGRAM
        ? { program: BASELINE_PROGRAM, flags: [] }
        : { program: PROGRAM, flags: fewer },
    ];
    const starting = sides.map(({ program, flags }, index) =>
      startFunction({
        program,
        moduleDir: bench.moduleDir,
        cacheDir: join(bench.workDir, `engine-workers-${index}`),
        flags: [...flags, "--incremental-compile=off"],
      }),
    );
    return await withServers(starting, async (servers) =>
      rowsOf(workers, await alternate(bench, servers, requests, cold)),
    );
  },
};

/** Copies of the TypeScript template, whose compile takes seconds. */
async function coldModules(bench: Bench): Promise<Guest[]> {
  const dir = await buildTemplate("typescript");
  const guest = { name: "cold", path: "cold.wasm", sizeBytes: 0 };
  const file = join(bench.moduleDir, guest.path);
  await copyFile(join(dir, "out/greeter.wasm"), file);
  return await variants(bench.moduleDir, guest, bench.quick ? 1 : 3);
}

async function alternate(
  bench: Bench,
  servers: readonly ServerProcess[],
  requests: Requests,
  cold: readonly Guest[],
): Promise<Samples[]> {
  const sides = servers.map((server): [ServerProcess, Samples] => [
    server,
    {
      cores: [],
      rate: [],
      tiny: [],
      busy: [],
      probe: [],
      spin: [],
      compile: [],
    },
  ]);
  for (const server of servers) {
    await load(bench, server, requests.busy, 1);
    await load(bench, server, requests.tiny, CALLERS);
    await probe(server);
  }
  for (let round = 0; round < (bench.quick ? 3 : 9); round++)
    for (const [server, samples] of sides) {
      await saturate(bench, server, requests.busy, samples);
      for (const step of ["tiny", "busy"] as const) {
        const [healthy, probes, looping] = await Promise.all([
          load(bench, server, requests[step], 1),
          probe(server),
          loopFor(bench, server.address, requests.spin, PHASE_MS),
        ]);
        samples[step].push(...(requireAllOk(healthy)[0]?.samplesUs ?? []));
        samples.probe.push(...probes);
        samples.spin.push(...looping);
      }
    }
  for (const guest of cold)
    for (const [server, { compile }] of sides)
      compile.push(await compileBeside(bench, server, requests.busy, guest));
  return sides.map(([, samples]) => samples);
}

/** Returns the time to a new module's first response, while a busy module fills every worker. */
async function compileBeside(
  bench: Bench,
  server: ServerProcess,
  busyRequest: string,
  { path }: Guest,
): Promise<number> {
  const client = connectFunction(server.address);
  const step = { modulePath: path, timeout: "30s", config: EXAMPLE_CONFIG };
  const startedAtMs = performance.now();
  const call = { elapsedUs: 0 };
  const responding = client.call(runFunctionRequest(step)).finally(() => {
    call.elapsedUs = (performance.now() - startedAtMs) * 1000;
  });
  const loading = (async () => {
    while (call.elapsedUs === 0)
      requireAllOk(await load(bench, server, busyRequest, CALLERS));
  })();
  try {
    const [response] = await Promise.all([responding, loading]);
    const fatal = fatalIn(response);
    if (fatal !== null) throw new Error(`${path}: ${fatal}`);
    return call.elapsedUs;
  } finally {
    client.close();
  }
}

async function saturate(
  bench: Bench,
  server: ServerProcess,
  request: string,
  { cores, rate }: Samples,
): Promise<void> {
  const beforeUs = cpuUs(server.pid);
  const [result] = requireAllOk(await load(bench, server, request, CALLERS));
  const { requestsPerSecond = NaN, samplesUs = [] } = result ?? {};
  const perCallUs = (cpuUs(server.pid) - beforeUs) / samplesUs.length;
  cores.push((perCallUs * requestsPerSecond) / 1_000_000);
  rate.push(requestsPerSecond);
}

function load(
  { client }: Bench,
  { address }: ServerProcess,
  request: string,
  concurrency: number,
): Promise<readonly TargetResult[]> {
  return client.load({
    targets: [{ name: "step", address, method: "v1", requestFile: request }],
    rounds: 1,
    roundCalls: 100_000,
    warmupCalls: 0,
    concurrency,
    deadlineMs: 10_000,
    maxDurationMs: PHASE_MS,
  });
}

/** Returns the latencies of the readiness probe during one phase. */
async function probe(server: ServerProcess): Promise<number[]> {
  const { healthAddress } = await server.logged("listening");
  const latenciesUs: number[] = [];
  const endsAtMs = performance.now() + PHASE_MS;
  while (performance.now() < endsAtMs) {
    const startedAtMs = performance.now();
    const response = await fetch(`http://${String(healthAddress)}/readyz`);
    const body = await response.text();
    if (!response.ok) throw new Error(`the readiness probe failed: ${body}`);
    latenciesUs.push((performance.now() - startedAtMs) * 1000);
    await delay(PROBE_INTERVAL_MS);
  }
  return latenciesUs;
}

function rowsOf(workers: number, sides: readonly Samples[]): Row[] {
  const figures = (name: keyof Samples, percent: number): number[] =>
    sides.map((samples) => percentile(ascending(samples[name]), percent));
  const cores = figures("cores", 50);
  const saturated = `busy module, ${CALLERS} callers`;
  const beside = `beside ${LOOPING_CALLS} looping calls`;
  return [
    {
      ...ratioRow(
        `${saturated}: cores used`,
        cores,
        (used) => used.toFixed(2),
        BASELINE,
      ),
      target: checkTarget(cores[0] ?? NaN, {
        kind: "at-least",
        limit: MIN_CORE_SHARE * workers,
        unit: "cores",
      }),
    },
    ratioRow(
      `${saturated}: throughput`,
      figures("rate", 50),
      (rate) => `${rate.toFixed(0)} /s`,
      BASELINE,
    ),
    ratioRow(
      `${saturated}: a new module's first response`,
      figures("compile", 50),
      formatUs,
      BASELINE,
      MAX_COMPILE_RATIO,
    ),
    ...(["tiny", "busy"] as const).flatMap((step) =>
      [50, 99].map((percent) =>
        ratioRow(
          `${step} module ${beside}, p${percent}`,
          figures(step, percent),
          formatUs,
          BASELINE,
        ),
      ),
    ),
    ratioRow(
      `readiness probe ${beside}, max`,
      figures("probe", 100),
      formatUs,
      BASELINE,
    ),
    ratioRow(
      `looping call with a timeout of ${TINY_TIMEOUT}, p99`,
      figures("spin", 99),
      formatUs,
      BASELINE,
    ),
  ];
}
