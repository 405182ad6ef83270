/**
 * A victim's latency under attack by hostile tenants, with the chart's default limits. See
 * docs/tenants.md.
 */
import { execFile } from "node:child_process";
import { readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { promisify } from "node:util";

import {
  largeCustomSection,
  slowModule,
} from "../../test/support/hostile-modules.js";
import type { Bench, Case } from "../bench.js";
import { assemble } from "../guests.js";
import {
  type Controller,
  startController,
  type Xr,
} from "../neighbours/controller.js";
import {
  startVariantRegistry,
  type VariantRegistry,
} from "../neighbours/registry.js";
import { ascending, percentile } from "../percentile.js";
import {
  type ServerProcess,
  startFunction,
  withServers,
} from "../../test/support/harness/server.js";
import { formatRatio, formatUs, checkTarget, type Row } from "../table.js";

const MIB = 1024 * 1024;
/** Smaller than the chart's, so that it overflows within seconds. */
const CACHE_MIB = 1024;
/** A slow tenant is throttled 5 s after its calls get a worker. */
const THROTTLE_MS = 5_000;
const VICTIM_INTERVAL_MS = 50;

/** The workload of each hostile tenant. */
interface Attack {
  readonly name: string;
  readonly xrs: number;
  readonly module: (bench: Bench) => Uint8Array | Promise<Uint8Array>;
  /** Whether each XR has its own module, and moves to a new one once that has run. */
  readonly changesModules?: boolean;
  readonly hasSlowDownload?: boolean;
  readonly hasLimits?: boolean;
}

const guest =
  (name: string) =>
  async ({ moduleDir }: Bench) =>
    await readFile(join(moduleDir, (await assemble(moduleDir, name)).path));

const ATTACKS: readonly Attack[] = [
  { name: "sleep", xrs: 4, module: guest("sleep"), hasLimits: false },
  { name: "loop", xrs: 20, module: guest("spin") },
  {
    name: "compile",
    xrs: 6,
    module: () => slowModule(4 * MIB),
    changesModules: true,
  },
  {
    name: "download",
    xrs: 105,
    module: () => largeCustomSection(MIB),
    hasSlowDownload: true,
  },
  {
    name: "disk",
    xrs: 1,
    module: () => largeCustomSection(100 * MIB),
    changesModules: true,
  },
];

export const neighbours: readonly Case[] = ATTACKS.map((attack) => ({
  name: `neighbours:${attack.name}`,
  run: async (bench) => [
    ...(await withFunction(bench, (parts) => measure(parts, attack, 1))),
    ...(await withFunction(bench, (parts) => measure(parts, attack, 3))),
  ],
}));

interface Parts {
  readonly bench: Bench;
  readonly server: ServerProcess;
  readonly registry: VariantRegistry;
  readonly controller: Controller;
  readonly cacheDir: string;
}

async function withFunction(
  bench: Bench,
  use: (parts: Parts) => Promise<Row[]>,
): Promise<Row[]> {
  const config = await readFile(
    new URL(
      "../../examples/package/deployment-runtime-config.yaml",
      import.meta.url,
    ),
    "utf8",
  );
  const flags = [
    `--memory-budget=${/limits:.*?memory: (\S+)/su.exec(config)?.[1] ?? ""}`,
    `--max-cache-size=${CACHE_MIB}`,
  ];
  const cacheDir = join(bench.workDir, "neighbours");
  const registry = await startVariantRegistry();
  try {
    return await withServers(
      [startFunction({ moduleDir: bench.moduleDir, cacheDir, flags })],
      async ([server]) => {
        if (server === undefined) return [];
        const controller = startController(server.address, registry.authority);
        try {
          return await use({ bench, server, registry, controller, cacheDir });
        } finally {
          controller.close();
          // A graceful shutdown would wait for the hostile runs.
          process.kill(server.pid, "SIGKILL");
        }
      },
    );
  } finally {
    registry.close();
    await rm(cacheDir, { recursive: true, force: true });
  }
}

async function measure(
  parts: Parts,
  attack: Attack,
  tenants: number,
): Promise<Row[]> {
  const { bench, cacheDir, controller, registry, server } = parts;
  const echo = await guest("echo")(bench);
  const victims = ["victim", null].map((tenant) => ({
    tenant,
    ref: registry.publish(echo),
  }));
  const newModule = {
    tenant: "victim",
    ref: registry.publish(largeCustomSection(3 * MIB)),
  };
  for (const victim of victims) await succeed(controller, victim);
  const aloneUs = await victimP95Us(controller, victims, 2_000);

  await startAttack(parts, attack, tenants);
  const peakMiB = attack.name === "disk" ? watchSize(cacheDir) : null;
  // One tenant's slow download holds every worker, so the tenants are throttled one after another.
  await delay(2_000 + THROTTLE_MS * (attack.hasSlowDownload ? tenants : 1));
  const besideUs = await victimP95Us(
    controller,
    victims,
    bench.quick ? 5_000 : 40_000,
  );
  const compiledBefore = server.count("compiled");
  const coldUs = await succeed(controller, newModule);
  const waitedFor = Math.max(0, server.count("compiled") - compiledBefore - 1);

  const what = `${attack.name}, ${tenants} hostile`;
  const rows: Row[] = [
    {
      measurement: `${what}: victim p95`,
      result: formatUs(besideUs),
      baseline: `alone ${formatUs(aloneUs)}`,
      comparison: formatRatio(besideUs / aloneUs),
      target: checkTarget((besideUs - 3 * aloneUs) / 1000, {
        kind: "at-most",
        limit: 250,
        unit: "ms over 3 × alone",
      }),
    },
    {
      measurement: `${what}: victim's new module`,
      result: formatUs(coldUs),
      baseline: `after ${waitedFor} other compiles`,
      comparison: "",
      // Quick compiles finish while the victim's module is still being downloaded.
      target:
        attack.name === "compile"
          ? checkTarget(waitedFor, {
              kind: "at-most",
              limit: tenants,
              unit: "compiles",
            })
          : "",
    },
  ];
  if (peakMiB === null) return rows;
  const peak = await peakMiB();
  const target = checkTarget(peak, {
    kind: "at-most",
    limit: CACHE_MIB,
    unit: "MiB",
  });
  const baseline = `${server.count("compiled")} modules`;
  return [
    ...rows,
    {
      measurement: `${what}: peak cache size`,
      result: `${peak} MiB`,
      baseline,
      comparison: "",
      target,
    },
  ];
}

async function startAttack(
  { bench, controller, registry }: Parts,
  attack: Attack,
  tenants: number,
): Promise<void> {
  const { changesModules = false, hasLimits, hasSlowDownload } = attack;
  const module = await attack.module(bench);
  for (let index = 0; index < tenants; index++) {
    const shared = registry.publish(module, hasSlowDownload);
    for (let xr = 0; xr < attack.xrs; xr++)
      controller.keepReconciling(() => ({
        tenant: `hostile-${index}`,
        ref: changesModules ? registry.publish(module) : shared,
        hasLimits,
      }));
  }
}

/**
 * Returns the highest p95 among the victims. Calls start at a fixed rate, so a stall affects every
 * call that it delays.
 */
async function victimP95Us(
  controller: Controller,
  victims: readonly Xr[],
  durationMs: number,
): Promise<number> {
  const p95s = victims.map(async (victim) => {
    const calls = Array.from(
      { length: durationMs / VICTIM_INTERVAL_MS },
      (_, index) =>
        delay(index * VICTIM_INTERVAL_MS).then(() =>
          succeed(controller, victim),
        ),
    );
    return percentile(ascending(await Promise.all(calls)), 95);
  });
  return Math.max(...(await Promise.all(p95s)));
}

/** Returns the latency in microseconds. */
async function succeed(controller: Controller, xr: Xr): Promise<number> {
  const startedMs = performance.now();
  const fatal = await controller.reconcile(xr);
  if (fatal !== null) throw new Error(`the victim's call failed: ${fatal}`);
  return (performance.now() - startedMs) * 1000;
}

/** Returns a function that stops sampling, and resolves to the largest size in MiB. */
function watchSize(dir: string): () => Promise<number> {
  const samples: Promise<number>[] = [];
  const timer = setInterval(() => {
    // du fails if a file is evicted during the scan.
    samples.push(
      promisify(execFile)("du", ["-sm", dir]).then(
        ({ stdout }) => parseInt(stdout),
        () => 0,
      ),
    );
  }, 200).unref();
  return async () => {
    clearInterval(timer);
    return Math.max(...(await Promise.all(samples)));
  };
}
