/**
 * Runs a module through the engine alone, without server, gRPC or Input: what a served run is
 * compared with. Reads one number of runs per line of stdin; answers each with one line of JSON.
 */
import { createHash, randomBytes } from "node:crypto";
import { readFile } from "node:fs/promises";
import { availableParallelism } from "node:os";
import { createInterface } from "node:readline";

import { noMetrics } from "../src/runtime/noop.js";
import { createEngine, type ModuleLease } from "../src/engine/index.js";
import type { Logger, ModuleFile, RunEgress } from "../src/common/ports.js";
import { createRequestScope } from "../src/common/request-scope.js";
import type { DirectOptions } from "./direct-process.js";

const MB = 1024 * 1024;
const options = JSON.parse(process.argv[2] ?? "") as DirectOptions;

let useSnapshot = (): void => undefined;
const hasSnapshot = new Promise<void>((resolve) => {
  useSnapshot = resolve;
});
const quiet: Logger = {
  debug(_, message) {
    if (message === "runs begin with a snapshot") useSnapshot();
  },
  info: () => undefined,
  warn: () => undefined,
  error: (fields, message) => {
    console.error(message, fields);
  },
  child: () => quiet,
};
const clock = { nowMs: () => Date.now(), monotonicMs: () => performance.now() };
const unhurried = createRequestScope({ deadlineAtMs: Infinity });

const request = await readFile(options.requestFile);

const engine = createEngine(
  {
    cacheDir: options.cacheDir,
    artifactKey:
      options.artifactKeyFile === null
        ? randomBytes(32)
        : await readFile(options.artifactKeyFile),
    trustCacheDir: options.artifactKeyFile === null,
    engineWorkers: Math.max(1, availableParallelism() - 1),
    memoryLimitBytes: 512 * MB,
    stackLimitBytes: 512 * 1024,
    maxResponseBytes: 16 * MB,
    maxConcurrentRuns: 0,
    maxTotalRunMemoryBytes: 0,
    keepsIdleModules: true,
    maxCachedModules: 0,
    maxConcurrentCompiles: 1,
    timeoutLimitMs: 30_000,
    snapshots: options.snapshots,
    fastFirstCompile: false,
  },
  clock,
  quiet,
  noMetrics,
);

const startedMs = performance.now();
const lease = await load(options.modulePath);
const loadUs = elapsedUs(startedMs);
if (options.snapshots) await hasSnapshot;
const { waiting } = options;
const asking =
  waiting === undefined ? [] : await ask(waiting.modulePath, waiting.count);
console.log(JSON.stringify({ loadUs }));

for await (const line of createInterface({ input: process.stdin })) {
  const samplesUs: number[] = [];
  for (let run = 0; run < Number(line); run++) {
    const startedMs = performance.now();
    await runOnce(lease, null);
    samplesUs.push(elapsedUs(startedMs));
  }
  console.log(JSON.stringify({ samplesUs }));
}
await engine.close();
await Promise.allSettled(asking);

async function load(modulePath: string): Promise<ModuleLease> {
  const bytes = await readFile(modulePath);
  const file: ModuleFile = {
    digest: `sha256:${createHash("sha256").update(bytes).digest("hex")}`,
    filePath: modulePath,
    sizeBytes: bytes.length,
    description: "bench",
  };
  const found = { ...file, locate: () => Promise.resolve(file) };
  return await engine.load(found, unhurried);
}

/** Starts runs that wait for a server until the engine is closed. */
async function ask(
  modulePath: string,
  count: number,
): Promise<readonly Promise<unknown>[]> {
  const asks = await load(modulePath);
  let asked = 0;
  return await new Promise((resolve) => {
    const egress: RunEgress = {
      ask: () => {
        asked += 1;
        if (asked === count) resolve(runs);
        return new Promise(() => undefined);
      },
    };
    // They end as cancelled.
    const runs = Array.from({ length: count }, () =>
      runOnce(asks, egress).catch(() => undefined),
    );
  });
}

async function runOnce(
  module: ModuleLease,
  egress: RunEgress | null,
): Promise<void> {
  const limits = {
    timeoutMs: 10_000,
    memoryBytes: 512 * MB,
    concurrency: null,
  };
  await engine.run(
    module,
    {
      bytes: request,
      limits,
      env: [],
      egress,
      privateTmp: false,
      hasSecrets: () => false,
      source: { type: "Path", path: "guest.wasm", manifestPath: null },
      stepKey: "bench",
      logger: quiet,
    },
    unhurried,
  );
}

function elapsedUs(sinceMs: number): number {
  return Math.round((performance.now() - sinceMs) * 1000);
}
