import { randomBytes } from "node:crypto";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";

import { type Bench, type Case, EXAMPLE_CONFIG } from "../bench.js";
import { cpuPerCall, type Side, withSides } from "../cpu-per-call.js";
import { startVariantRegistry } from "../neighbours/registry.js";
import {
  burst,
  call,
  type Platform,
  poll,
  type PollingCost,
  RESOURCES,
} from "../polling.js";
import { childCpuUs } from "../process-usage.js";
import {
  type ServerProcess,
  startFunction,
} from "../../test/support/harness/server.js";
import { checkTarget, formatUs, ratioRow, type Row } from "../table.js";
import { buildTemplate, startNative } from "../templates.js";

const FUNCTIONS = 7;
const MIB = 1024 * 1024;
/** Long enough for the Cedar workers to stop. */
const SETTLE_MS = 45_000;
/** Long enough for the release that deactivates the initial memory of a module. */
const FIRST_RELEASE_MS = 12_000;
const LOAD_TIMEOUT_MS = 1_800_000;

/** What `module step` prints for a module that requests nothing. */
const STEP_POLICY = `
forbid (principal, action == Action::"usePrivateTmp", resource);
forbid (principal, action == Action::"grantEgress", resource);
forbid (principal, action == Action::"setEnv", resource);
forbid (principal, action == Action::"spendCredential", resource)
unless { context has repository };`;

const STEP = {
  modulePath: "",
  config: EXAMPLE_CONFIG,
  compositionPolicy: STEP_POLICY,
  env: [{ name: "WORKSPACE", value: "bench" }],
};

/** The cold start, memory and CPU of seven Go functions, installed as the migration guide says. */
export const platform: Case = {
  name: "platform",
  async run(bench) {
    const dir = await buildTemplate("go", "go-kong");
    const wasm = await readFile(join(dir, "out/greeter.wasm"));
    const registry = await startVariantRegistry();
    try {
      return await withSides(async (sideOf) => {
        const server = await startLikeChart(bench, registry.authority);
        const runtime = sideOf(server, STEP);
        const modules: Side[] = [];
        const natives: Side[] = [];
        for (let index = 0; index < FUNCTIONS; index++) {
          const module = { type: "OCI", oci: { ref: registry.publish(wasm) } };
          modules.push({ ...runtime, step: { ...STEP, module } });
          natives.push(
            sideOf(await startNative("go", dir), { ...STEP, isNative: true }),
          );
        }
        return [
          limitRow("Go template with kong: module size", wasm.length / MIB, 28),
          ...(await oneModuleRows(
            bench,
            server,
            modules.slice(0, 1),
            wasm.length / MIB,
          )),
          await coldStartRow(server, modules.slice(1)),
          ...(await allModulesRows(bench, modules, natives)),
        ];
      });
    } finally {
      registry.close();
    }
  },
};

async function startLikeChart(
  { moduleDir, workDir }: Bench,
  registry: string,
): Promise<ServerProcess> {
  const keyFile = join(workDir, "platform.key");
  const policyFile = join(workDir, "platform.cedar");
  await writeFile(keyFile, randomBytes(32), { mode: 0o600 });
  await writeFile(policyFile, "// No grants.\n");
  return await startFunction({
    moduleDir,
    cacheDir: join(workDir, "platform"),
    flags: [
      "--memory-budget=4Gi",
      "--max-cache-size=3584",
      `--artifact-key-file=${keyFile}`,
      `--sandbox-policy-file=${policyFile}`,
      `--own-repository=${registry}`,
    ],
  });
}

async function oneModuleRows(
  bench: Bench,
  server: ServerProcess,
  one: Platform,
  sizeMb: number,
): Promise<Row[]> {
  const beforeMb = await activePageCacheMb();
  await callUntilOptimized(server, one);
  await poll(one, FIRST_RELEASE_MS);
  const activeMb = (await activePageCacheMb()) - beforeMb;
  const { anonymousMb } = await pollAfterBurst(bench, one);
  return [
    ratioRow(
      "active page cache after loading a module",
      [activeMb, sizeMb],
      formatMb,
      "module",
      0.5,
    ),
    limitRow("1 Go module, polled: anonymous memory", anonymousMb, 65),
  ];
}

async function coldStartRow(
  server: ServerProcess,
  modules: Platform,
): Promise<Row> {
  const beforeUs = childCpuUs(server.pid);
  await Promise.all(modules.map(call));
  const firstUs = childCpuUs(server.pid) - beforeUs;
  await callUntilOptimized(server, modules);
  const optimizedUs = childCpuUs(server.pid) - beforeUs - firstUs;
  const name = `${modules.length} new Go modules: compile CPU until all respond`;
  return ratioRow(name, [firstUs, optimizedUs], formatUs, "optimized", 0.2);
}

async function allModulesRows(
  bench: Bench,
  modules: Platform,
  natives: Platform,
): Promise<Row[]> {
  const firsts = [...modules.slice(0, 1), ...natives.slice(0, 1)];
  const busyUs = await cpuPerCall(firsts, RESOURCES, bench.quick);
  const costs = await Promise.all(
    [modules, natives].map((each) => pollAfterBurst(bench, each)),
  );
  const memoryMb = costs.map(({ anonymousMb }) => anonymousMb);
  const quietUs = costs.map(({ cpuPerCallUs }) => cpuPerCallUs);
  const name = `${FUNCTIONS} Go modules`;
  return [
    ratioRow(
      `${name}, polled: anonymous memory`,
      memoryMb,
      formatMb,
      "native",
      1,
    ),
    ratioRow(`${name}, polled: CPU per call`, quietUs, formatUs, "native"),
    ratioRow(`${name}, busy: CPU per call`, busyUs, formatUs, "native"),
  ];
}

/** Each module gets one snapshot with its optimized code, and one for its step's `env`. */
async function callUntilOptimized(
  server: ServerProcess,
  modules: Platform,
): Promise<void> {
  const wanted = server.count("snapshot taken") + 2 * modules.length;
  const deadlineAtMs = performance.now() + LOAD_TIMEOUT_MS;
  while (server.count("snapshot taken") < wanted) {
    if (performance.now() > deadlineAtMs)
      throw new Error(
        `expected ${wanted} snapshots, got ${server.count("snapshot taken")}`,
      );
    await delay(3_000);
    for (const module of modules) await call(module);
  }
}

async function pollAfterBurst(
  { quick }: Bench,
  functions: Platform,
): Promise<PollingCost> {
  await burst(functions);
  await poll(functions, SETTLE_MS);
  return await poll(functions, quick ? 30_000 : 120_000);
}

/** The figure of the whole machine, so other work distorts it. */
async function activePageCacheMb(): Promise<number> {
  const meminfo = await readFile("/proc/meminfo", "utf8");
  return Number(/^Active\(file\):\s+(\d+)/mu.exec(meminfo)?.[1]) / 1024;
}

function formatMb(size: number): string {
  return `${size.toFixed(0)} MiB`;
}

function limitRow(measurement: string, sizeMb: number, limit: number): Row {
  return {
    measurement,
    result: formatMb(sizeMb),
    baseline: "",
    comparison: "",
    target: checkTarget(sizeMb, { kind: "at-most", limit, unit: "MiB" }),
  };
}
