import { setMaxListeners } from "node:events";
import { copyFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";

import type { Bench, Case } from "../bench.js";
import {
  connectFunction,
  type FunctionClient,
} from "../../test/support/harness/client.js";
import { ascending, percentile } from "../percentile.js";
import {
  type Api,
  type Behaviour,
  startApi,
  startWithBudget,
  stepRequest,
  warmUpRequest,
  writeManifest,
  writeStep,
} from "../platform-steps.js";
import { fatalIn } from "../response.js";
import { checkTarget, formatRatio, formatUs, type Row } from "../table.js";
import { buildTemplate } from "../templates.js";

const XRS = 100;
const LOOPING_RUNS = 40;
const PROBES = 20;
const PROBE_TIMEOUT_MS = 8_000;
/** Like the TypeScript template. Every module that is not tiny needs some of the shared memory. */
const MEMORY_MB = 12;

const FAULTS: readonly (Behaviour & { name: string; calls: number })[] = [
  { name: "two calls wait 4 s for an API", calls: 2, get: "/4000" },
  { name: "100 XRs call an API that is down", calls: XRS, get: "/down" },
  { name: "100 XRs hang", calls: XRS, then: "hang" },
  { name: "100 XRs loop", calls: XRS, then: "loop" },
  { name: "100 XRs log 2,000 lines", calls: XRS, then: "log" },
];

/** The latency of an unrelated module while one platform step misbehaves. */
export const failingStep: Case = {
  name: "steps:failing",
  async run(bench) {
    const rows: Row[] = [];
    for (const budget of ["4Gi", "2Gi", "1Gi"])
      await withFunction(bench, budget, async (client, api) => {
        for (const fault of FAULTS)
          rows.push(await besideFault(bench, client, api, budget, fault));
      });
    return rows;
  },
};

/** The time in which one step serves 100 XRs that each wait for an API. */
export const waitingStep: Case = {
  name: "steps:waiting",
  async run(bench) {
    const built = await buildTemplate("typescript", "typescript-fetch");
    const path = "typescript-fetch.wasm";
    await copyFile(
      join(built, "out/greeter.wasm"),
      join(bench.moduleDir, path),
    );
    const rows: Row[] = [];
    await withFunction(bench, "4Gi", async (client, api) => {
      const small = await writeStep(
        bench.moduleDir,
        "waits",
        { get: "/1000" },
        api,
      );
      rows.push(
        await waitingRow(client, "a small module", stepRequest(small), 4),
      );
      const manifestPath = await writeManifest(bench.moduleDir, "api", 2, api);
      const config = { url: `http://127.0.0.1:${api.port}/1000` };
      const request = stepRequest({ path, manifestPath }, 1_000, config);
      rows.push(
        await waitingRow(client, "the TypeScript template", request, 8),
      );
    });
    return rows;
  },
};

/** The time of a module that computes, while a release loops in one Composition or in many. */
export const loopingRelease: Case = {
  name: "steps:looping",
  async run(bench) {
    const rows: Row[] = [];
    await withFunction(bench, "4Gi", async (client, api) => {
      const write = (then: "compute" | "loop") =>
        writeStep(bench.moduleDir, then, { then }, api);
      const [healthy, faulty] = [await write("compute"), await write("loop")];
      for (const module of [healthy, faulty])
        await timeMs(client, warmUpRequest(module));
      const medianMs = async (compositions: number) => {
        const requests = Array.from({ length: LOOPING_RUNS }, (_, index) =>
          stepRequest(faulty, 1_000, { id: "x".repeat(index % compositions) }),
        );
        const samples = await whileCalling(client, requests, () =>
          probe(client, stepRequest(healthy)),
        );
        return percentile(samples, 50);
      };
      const [oneMs, manyMs] = [await medianMs(1), await medianMs(20)];
      rows.push({
        measurement: `${LOOPING_RUNS} runs loop in 20 Compositions: median unrelated call`,
        result: formatUs(1000 * manyMs),
        baseline: `in one Composition ${formatUs(1000 * oneMs)}`,
        comparison: formatRatio(manyMs / oneMs),
        target: checkTarget(manyMs / oneMs, {
          kind: "at-most",
          limit: 1.25,
          unit: "×",
        }),
      });
    });
    return rows;
  },
};

async function withFunction(
  { moduleDir }: Bench,
  budget: string,
  use: (client: FunctionClient, api: Api) => Promise<void>,
): Promise<void> {
  const api = await startApi();
  const server = await startWithBudget(moduleDir, budget);
  const client = connectFunction(server.address);
  try {
    await use(client, api);
  } finally {
    client.close();
    api.close();
    await server.stop();
  }
}

async function besideFault(
  { moduleDir }: Bench,
  client: FunctionClient,
  api: Api,
  budget: string,
  fault: (typeof FAULTS)[number],
): Promise<Row> {
  const memory = { memoryMb: MEMORY_MB };
  const healthy = await writeStep(moduleDir, "unrelated", memory, api);
  const name = `faulty-${FAULTS.indexOf(fault)}`;
  const faulty = await writeStep(moduleDir, name, { ...memory, ...fault }, api);
  for (const module of [healthy, faulty])
    await timeMs(client, warmUpRequest(module));
  const request = stepRequest(healthy);
  const aloneMs = percentile(await probe(client, request), 50);
  const besideMs = await whileCalling(
    client,
    Array.from({ length: fault.calls }, () => stepRequest(faulty)),
    () => probe(client, request),
  );

  const worstMs = percentile(besideMs, 100);
  const moreMs = Math.max(0, worstMs - aloneMs);
  return {
    measurement: `${budget}, ${fault.name}: slowest of ${PROBES} unrelated calls`,
    result: formatUs(1000 * worstMs),
    baseline: `median alone ${formatUs(1000 * aloneMs)}`,
    comparison: `+${formatUs(1000 * moreMs)}`,
    target: checkTarget(moreMs, {
      kind: "at-most",
      limit: 100,
      unit: "ms more",
    }),
  };
}

/** Returns the latencies of calls that follow each other, in ascending order. */
async function probe(
  client: FunctionClient,
  request: Uint8Array,
): Promise<number[]> {
  const samples: number[] = [];
  for (let count = 0; count < PROBES; count++) {
    const signal = AbortSignal.timeout(PROBE_TIMEOUT_MS);
    samples.push(await timeMs(client, request, signal));
    await delay(50);
  }
  return ascending(samples);
}

/** Repeats each request as soon as its call ends, until `measure` has finished. */
async function whileCalling<T>(
  client: FunctionClient,
  requests: readonly Uint8Array[],
  measure: () => Promise<T>,
): Promise<T> {
  const stop = new AbortController();
  setMaxListeners(0, stop.signal);
  const calls = requests.map(async (request) => {
    while (!stop.signal.aborted)
      await client.call(request, { signal: stop.signal }).catch(() => null);
  });
  await delay(500);
  const result = await measure().finally(() => stop.abort());
  await Promise.all(calls);
  return result;
}

async function waitingRow(
  client: FunctionClient,
  name: string,
  request: Uint8Array,
  limit: number,
): Promise<Row> {
  await timeMs(client, request);
  const all = await Promise.all(
    Array.from({ length: XRS }, () => timeMs(client, request)),
  );
  const totalMs = Math.max(...all);
  return {
    measurement: `${XRS} XRs each wait 1 s for an API, with ${name}`,
    result: formatUs(1000 * totalMs),
    baseline: "",
    comparison: "",
    target: checkTarget(totalMs / 1000, { kind: "at-most", limit, unit: "s" }),
  };
}

async function timeMs(
  client: FunctionClient,
  request: Uint8Array,
  signal?: AbortSignal,
): Promise<number> {
  const startedMs = performance.now();
  const fatal = fatalIn(await client.call(request, { signal }));
  if (fatal !== null) throw new Error(fatal);
  return performance.now() - startedMs;
}
