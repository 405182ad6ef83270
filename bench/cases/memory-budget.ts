import { copyFile, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";

import { compileBomb } from "../../test/support/hostile-modules.js";
import { leb128 } from "../../test/support/wasm-binary.js";
import {
  type Bench,
  BIG_TIMEOUT,
  type Case,
  EXAMPLE_CONFIG,
} from "../bench.js";
import { cpuPerCall } from "../cpu-per-call.js";
import {
  connectFunction,
  type FunctionClient,
} from "../../test/support/harness/client.js";
import { assemble, customSection } from "../guests.js";
import {
  startApi,
  startWithBudget,
  stepRequest,
  writeStep,
} from "../platform-steps.js";
import { anonymousMb } from "../process-usage.js";
import {
  type RequestParts,
  runFunctionRequest,
  smallState,
  treeState,
} from "../request.js";
import { fatalIn } from "../response.js";
import {
  type ServerProcess,
  snapshotTaken,
  startFunction,
  withServers,
} from "../../test/support/harness/server.js";
import { checkTarget, formatRatio, formatUs, type Row } from "../table.js";
import { buildTemplate } from "../templates.js";

const MIN_LOAD_MS = 30_000;
const SAMPLE_MS = 25;
/** Leaves CPU time for the compiler, which has a low priority. */
const PAUSE_MS = 3_000;
const POLICY = 'permit (principal, action == Action::"setEnv", resource);';

/** Peak memory under the worst mix of work. */
export const memoryBudget: Case = {
  name: "memory:budget",
  async run(bench) {
    await prepare(bench, "go-largest");
    // The padding raises the compiler's address space limit to about 1 GiB.
    const padding = Buffer.alloc(30e6);
    await writeFile(join(bench.moduleDir, "budget-bomb.wasm"), [
      compileBomb(1_200, 1_200),
      Uint8Array.of(0),
      leb128(padding.length),
      padding,
    ]);
    await assemble(bench.moduleDir, "hungry");
    const rows: Row[] = [];
    for (const budgetMb of [1024, 2048, 4096]) {
      const server = await start(bench, budgetMb, budgetMb);
      const row = await peakRow(bench, server, budgetMb).finally(() =>
        server.stop(),
      );
      bench.progress(`  ${row.measurement}: ${row.result}`);
      rows.push(row);
    }
    return rows;
  },
};

/** Peak memory while responses are produced faster than the client reads them. */
export const responseMemory: Case = {
  name: "memory:responses",
  async run(bench) {
    const api = await startApi();
    const behaviour = { responseBytes: 3_500_000 };
    const module = await writeStep(bench.moduleDir, "large", behaviour, api);
    api.close();
    const rows: Row[] = [];
    for (const budget of ["1Gi", "4Gi"]) {
      const server = await startWithBudget(bench.moduleDir, budget);
      const client = connectFunction(server.address);
      const call = async () => {
        const fatal = fatalIn(await client.call(stepRequest(module)));
        if (fatal !== null) throw new Error(fatal);
      };
      const { peakMb } = await withPeak(server, () =>
        Promise.all(Array.from({ length: 250 }, call)),
      ).finally(() => {
        client.close();
        return server.stop();
      });
      rows.push({
        measurement: `peak anonymous memory with 250 responses of 3.5 MB`,
        result: `${peakMb.toFixed(0)} MiB`,
        baseline: `--memory-budget=${budget}`,
        comparison: "",
        target: checkTarget(peakMb, {
          kind: "at-most",
          limit: 500,
          unit: "MiB",
        }),
      });
    }
    return rows;
  },
};

/** The CPU cost of having a budget. */
export const memoryBudgetCpu: Case = {
  name: "memory:budget-cpu",
  async run(bench) {
    await prepare(bench, undefined);
    // 1 GiB is too little to compile these modules, so both sides load them from this cache.
    const server = await start(bench, 0, 0);
    const client = connectFunction(server.address);
    try {
      for (const language of ["typescript", "go"])
        await client.call(runFunctionRequest(stepOf(language)));
      await snapshotTaken(server);
    } finally {
      client.close();
      await server.stop();
    }
    return await cpuRows(bench);
  },
};

async function prepare(
  bench: Bench,
  goOverlay: string | undefined,
): Promise<void> {
  for (const language of ["go", "typescript"]) {
    const built = await buildTemplate(
      language,
      language === "go" ? goOverlay : undefined,
    );
    await copyFile(
      join(built, "out/greeter.wasm"),
      join(bench.moduleDir, `budget-${language}.wasm`),
    );
  }
  await writeFile(join(bench.workDir, "budget.cedar"), POLICY);
}

function start(
  bench: Bench,
  budgetMb: number,
  cache: number,
): Promise<ServerProcess> {
  return startFunction({
    moduleDir: bench.moduleDir,
    cacheDir: join(bench.workDir, `budget-${cache}`),
    flags: [
      `--memory-budget=${budgetMb}`,
      `--sandbox-policy-file=${bench.workDir}/budget.cedar`,
      "--trust-cache-dir",
    ],
  });
}

function stepOf(language: string): RequestParts {
  return {
    modulePath: `budget-${language}.wasm`,
    timeout: BIG_TIMEOUT,
    config: EXAMPLE_CONFIG,
  };
}

async function peakRow(
  bench: Bench,
  server: ServerProcess,
  budgetMb: number,
): Promise<Row> {
  const client = connectFunction(server.address);
  const done = new AbortController();
  try {
    const { peakMb, result } = await withPeak(server, () =>
      Promise.all([
        Promise.all([compileLarge(server, client), delay(MIN_LOAD_MS)]).finally(
          () => done.abort(),
        ),
        sendBursts(bench, client, done.signal),
      ]),
    );
    const [[outcome]] = result;
    const { size } = await stat(join(bench.moduleDir, "budget-go.wasm"));
    return {
      measurement: `peak anonymous memory; Go (${Math.round(size / 1e6)} MB) ${outcome}`,
      result: `${peakMb.toFixed(0)} MiB`,
      baseline: `--memory-budget=${budgetMb}`,
      comparison: formatRatio(peakMb / budgetMb),
      target: checkTarget(peakMb / budgetMb, {
        kind: "at-most",
        limit: 1,
        unit: "×",
      }),
    };
  } finally {
    client.close();
  }
}

/** Samples the anonymous memory of the server and its children during `work`. */
async function withPeak<T>(
  server: ServerProcess,
  work: () => Promise<T>,
): Promise<{ peakMb: number; result: T }> {
  let peakMb = 0;
  const sampler = setInterval(() => {
    peakMb = Math.max(peakMb, anonymousMb(server.pid));
  }, SAMPLE_MS);
  const result = await work().finally(() => clearInterval(sampler));
  return { peakMb, result };
}

/** Compiles TypeScript, a module that exhausts the compiler's memory, and Go, and returns the outcome for Go. */
async function compileLarge(
  server: ServerProcess,
  client: FunctionClient,
): Promise<string> {
  await client.call(runFunctionRequest(stepOf("typescript")));
  await client.call(runFunctionRequest(stepOf("bomb")));
  const fatal = fatalIn(await client.call(runFunctionRequest(stepOf("go"))));
  if (fatal === null) {
    await snapshotTaken(server, []);
    return "compiles";
  }
  const limit = /\d+Gi/u.exec(fatal)?.[0];
  if (limit === undefined) throw new Error(fatal);
  return `needs ${limit}`;
}

/**
 * Each burst has 3.5 MB requests whose responses are cached, runs that fill every slot, runs that
 * fill 512 MiB, and a small module that takes much memory to compile.
 */
async function sendBursts(
  bench: Bench,
  client: FunctionClient,
  signal: AbortSignal,
): Promise<void> {
  const desired = treeState(3_500_000);
  const echo = {
    modulePath: bench.guests.echo.path,
    desired,
    cacheMaxAge: "1h",
  };
  const hungry = { modulePath: "hungry.wasm", compositionPolicy: POLICY };
  const steps = [
    ...Array.from({ length: 32 }, () => echo),
    ...Array.from({ length: 32 }, () => ({ ...hungry, memory: "32Mi" })),
    ...Array.from({ length: 4 }, () => ({ ...hungry, desired })),
  ];
  for (let burst = 0; !signal.aborted; burst++) {
    // It must fit the queue for small modules, or its retries would keep postponing the snapshot.
    const modulePath = `bomb-${Math.floor(burst / 3)}.wasm`;
    await writeFile(join(bench.moduleDir, modulePath), [
      compileBomb(200, 200),
      customSection(modulePath),
    ]);
    // Not awaited, because a small budget has only one compile queue.
    client
      .call(runFunctionRequest({ modulePath, timeout: BIG_TIMEOUT }))
      .catch(() => undefined);
    await Promise.all(
      steps.map(async (step, index) => {
        const observed = smallState({ burst, index });
        const request = runFunctionRequest({
          ...step,
          observed,
          timeout: "30s",
        });
        let fatal: string | null;
        // Like Crossplane, retries a large request that is refused while its module is compiling.
        do fatal = fatalIn(await client.call(request));
        while (fatal?.includes("would block others") === true);
        if (fatal !== null) throw new Error(fatal);
      }),
    );
    await delay(PAUSE_MS);
  }
}

function cpuRows(bench: Bench): Promise<Row[]> {
  return withServers(
    [start(bench, 1024, 0), start(bench, 0, 0)],
    async (servers) => {
      const sides = servers.map(({ address, pid }) => ({
        pid,
        client: connectFunction(address),
      }));
      const rows: Row[] = [];
      try {
        for (const language of ["go", "typescript"]) {
          const step = stepOf(language);
          const [limited = NaN, unlimited = NaN] = await cpuPerCall(
            sides.map((side) => ({ ...side, step })),
            50,
            bench.quick,
          );
          rows.push({
            measurement: `${language}, 50 resources: CPU per call with a budget`,
            result: formatUs(limited),
            baseline: `without ${formatUs(unlimited)}`,
            comparison: formatRatio(limited / unlimited),
            target: "",
          });
        }
      } finally {
        for (const { client } of sides) client.close();
      }
      return rows;
    },
  );
}
