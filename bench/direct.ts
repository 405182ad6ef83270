/**
 * Runs a module through the engine alone, without gRPC or an Input. Prints one line when it is
 * ready. Each line of stdin is then a number of runs, and gets one line of JSON in response.
 */
import { createHash, randomBytes } from "node:crypto";
import { readFile } from "node:fs/promises";
import { createInterface } from "node:readline";

import { defaultEngineWorkers } from "../src/config/config.js";
import { noMetrics } from "../src/runtime/noop.js";
import { createEngine, type ModuleLease } from "../src/engine/index.js";
import type { Logger, ModuleFile, RunEgress } from "../src/common/ports.js";
import { createRequestScope } from "../src/common/request-scope.js";
import type { DirectOptions } from "./direct-process.js";

const MIB = 1024 * 1024;
const options = JSON.parse(process.argv[2] ?? "") as DirectOptions;

const quiet: Logger = {
  debug: () => undefined,
  info: () => undefined,
  warn: () => undefined,
  error: (fields, message) => {
    console.error(message, fields);
  },
  child: () => quiet,
};
const clock = { nowMs: () => Date.now(), monotonicMs: () => performance.now() };
const noDeadline = createRequestScope({ deadlineAtMs: Infinity });

const request = await readFile(options.requestFile);

const engine = createEngine(
  {
    cacheDir: options.cacheDir,
    artifactKey: randomBytes(32),
    trustCacheDir: true,
    engineWorkers: defaultEngineWorkers(),
    memoryLimitBytes: 512 * MIB,
    stackLimitBytes: 512 * 1024,
    maxResponseBytes: 16 * MIB,
    maxConcurrentRuns: 0,
    maxTotalRunMemoryBytes: 0,
    keepsIdleModules: true,
    maxCachedModules: 0,
    maxConcurrentCompiles: 1,
    timeoutLimitMs: 30_000,
    snapshots: false,
    fastFirstCompile: false,
  },
  clock,
  quiet,
  noMetrics,
);

const lease = await load(options.modulePath);
const { waiting } = options;
const blockedRuns =
  waiting === undefined
    ? []
    : await startBlockedRuns(waiting.modulePath, waiting.count);
console.log(JSON.stringify({ ready: true }));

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
await Promise.allSettled(blockedRuns);

async function load(modulePath: string): Promise<ModuleLease> {
  const bytes = await readFile(modulePath);
  const file: ModuleFile = {
    digest: `sha256:${createHash("sha256").update(bytes).digest("hex")}`,
    filePath: modulePath,
    sizeBytes: bytes.length,
    description: "bench",
  };
  const found = { ...file, locate: () => Promise.resolve(file) };
  return await engine.load(found, noDeadline);
}

/** Starts runs that stay blocked on an HTTP request until the engine is closed. */
async function startBlockedRuns(
  modulePath: string,
  count: number,
): Promise<readonly Promise<unknown>[]> {
  const module = await load(modulePath);
  let requestCount = 0;
  return await new Promise((resolve) => {
    const egress: RunEgress = {
      send: () => {
        requestCount += 1;
        if (requestCount === count) resolve(runs);
        return new Promise(() => undefined);
      },
    };
    // Closing the engine cancels these runs.
    const runs = Array.from({ length: count }, () =>
      runOnce(module, egress).catch(() => undefined),
    );
  });
}

async function runOnce(
  module: ModuleLease,
  egress: RunEgress | null,
): Promise<void> {
  const limits = {
    timeoutMs: 10_000,
    memoryBytes: 512 * MIB,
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
      redact: (text) => text,
      source: { type: "Path", path: "guest.wasm", manifestPath: null },
      stepKey: "bench",
      logger: quiet,
    },
    noDeadline,
  );
}

function elapsedUs(sinceMs: number): number {
  return Math.round((performance.now() - sinceMs) * 1000);
}
