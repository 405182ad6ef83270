import { createHash } from "node:crypto";
import { mkdtemp, readdir, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { fromBinary } from "@bufbuild/protobuf";
import { expect, vi } from "vitest";

import { noMetrics } from "../../src/runtime/noop.js";
import {
  createEngine,
  EngineError,
  type Engine,
  type EngineOptions,
  type ModuleLease,
  type RunRequest,
} from "../../src/engine/index.js";
import {
  RunFunctionResponseSchema,
  type State,
} from "../../src/gen/run_function_pb.js";
import type {
  Clock,
  EnvVariable,
  Logger,
  ModuleHandle,
  Metrics,
  ModuleFile,
  RequestScope,
  Tenant,
  RunEgress,
} from "../../src/common/ports.js";
import { RequestDemand } from "../../src/common/demand.js";
import { tenantGroup } from "../../src/common/group.js";
import {
  scopeFromSignal,
  withLogFields,
} from "../../src/common/request-scope.js";
import { guest } from "./guests.js";
import {
  recordingLogger as createLogCollector,
  type LogLine,
} from "./output/recorded-log.js";

export { createLogCollector, type LogLine };

export const MiB = 1024 * 1024;

/** Longer than any test. Use it for a limit that must not fire. */
export const HOUR_MS = 3_600_000;

export const clock: Clock = {
  nowMs: () => Date.now(),
  monotonicMs: () => performance.now(),
};

/** Options for one run. The default limits are generous. */
export interface CallOptions {
  readonly onEgressFailures?: RunRequest["onEgressFailures"];
  readonly onDenials?: RunRequest["onDenials"];
  readonly responseCheck?: RunRequest["responseCheck"];
  /** RunFunctionRequest bytes. */
  readonly request?: Uint8Array;
  readonly timeoutMs?: number;
  readonly memoryBytes?: number;
  readonly concurrency?: number;
  readonly stepKey?: string;
  readonly env?: readonly EnvVariable[];
  readonly stepEnv?: readonly EnvVariable[];
  readonly egress?: RunEgress;
  readonly privateTmp?: boolean;
  readonly hasSecrets?: boolean;
  /** Relative to the start of the call. */
  readonly deadlineMs?: number;
  readonly signal?: AbortSignal;
  readonly logger?: Logger;
  /** Default: the platform. */
  readonly tenant?: string;
}

/** A real engine whose cache and modules are in one temporary directory. */
export interface TestEngine {
  readonly engine: Engine;
  readonly cacheDir: string;
  readonly moduleDir: string;
  /** The engine's own log lines. */
  readonly lines: readonly LogLine[];
  /** Writes a module to a new file. */
  write(module: Uint8Array): Promise<LocalModule>;
  /** Writes and loads a guest (by name) or bytes. */
  load(module: string | Uint8Array): Promise<ModuleLease>;
  run(lease: ModuleLease, options?: CallOptions): Promise<Uint8Array>;
  /** Waits for a slot for the check of a response that needed no run. */
  admitCheck(lease: ModuleLease, options: CallOptions): Promise<void>;
  /** Loads a module, runs it and releases it. */
  call(module: string | Uint8Array, options?: CallOptions): Promise<Uint8Array>;
  /** The number of successful compiles. */
  compiles(): number;
  /** The number of compiles, including failures. */
  compileAttempts(): number;
  /** The number of occupied run slots. A run holds its slot until the guest has stopped. */
  runsInFlight(): number;
  /** Closes the engine, and removes its directory unless `keepFiles` is set. */
  close(options?: { readonly keepFiles: boolean }): Promise<void>;
}

/** A given `cacheDir` is not removed on close. */
export type TestEngineOptions = Partial<EngineOptions> & {
  readonly metrics?: Metrics;
  readonly clock?: Clock;
};

/** Starts the production engine with limits that suit tests. */
export async function startEngine({
  metrics = noMetrics,
  clock: engineClock = clock,
  ...options
}: TestEngineOptions = {}): Promise<TestEngine> {
  const dir = await mkdtemp(join(tmpdir(), "engine-test-"));
  const { logger, lines } = createLogCollector();
  const settings: EngineOptions = {
    cacheDir: join(dir, "cache"),
    artifactKey: null,
    trustCacheDir: false,
    engineWorkers: 2,
    memoryLimitBytes: 512 * MiB,
    stackLimitBytes: 512 * 1024,
    maxResponseBytes: 16 * MiB,
    maxConcurrentRuns: 0,
    maxTotalRunMemoryBytes: 0,
    keepsIdleModules: true,
    maxCachedModules: 0,
    maxConcurrentCompiles: 1,
    timeoutLimitMs: 30_000,
    snapshots: true,
    fastFirstCompile: false,
    ...options,
  };
  let compileAttempts = 0;
  let runsInFlight = 0;
  const engine = createEngine(settings, engineClock, logger, {
    ...metrics,
    compileEnded(seconds) {
      compileAttempts += 1;
      metrics.compileEnded(seconds);
    },
    runsInFlight(count) {
      runsInFlight = count;
      metrics.runsInFlight(count);
    },
  });
  let written = 0;

  const requestOf = (call: CallOptions): RunRequest => ({
    bytes: call.request ?? new Uint8Array(),
    limits: {
      timeoutMs: call.timeoutMs ?? 60_000,
      memoryBytes: call.memoryBytes ?? 64 * MiB,
      concurrency: call.concurrency ?? null,
    },
    group: call.tenant === undefined ? undefined : tenantGroup(call.tenant),
    stepKey: call.stepKey ?? "step",
    env: call.env ?? [],
    stepEnv: call.stepEnv,
    egress: call.egress ?? null,
    privateTmp: call.privateTmp ?? false,
    hasSecrets: () => call.hasSecrets ?? false,
    redact: (text) => text,
    onEgressFailures: call.onEgressFailures,
    onDenials: call.onDenials,
    responseCheck: call.responseCheck,
    logger: call.logger ?? logger,
  });
  const scopeOf = ({ deadlineMs, signal, tenant }: CallOptions) =>
    tenant === undefined
      ? scope(deadlineMs, signal)
      : tenantScope(tenant, scope(deadlineMs, signal));

  const started: TestEngine = {
    engine,
    cacheDir: settings.cacheDir,
    moduleDir: dir,
    lines,
    async write(module) {
      const description = `Path module-${written++}.wasm`;
      return await writeModule(dir, description, module);
    },
    async load(module) {
      const bytes = typeof module === "string" ? await guest(module) : module;
      return await engine.load(await started.write(bytes), scope());
    },
    async run(lease, call = {}) {
      return await engine.run(lease, requestOf(call), scopeOf(call));
    },
    async admitCheck(lease, call) {
      const response = new Uint8Array();
      await engine.admitCheck(lease, requestOf(call), response, scopeOf(call));
    },
    async call(module, call) {
      const lease = await started.load(module);
      try {
        return await started.run(lease, call);
      } finally {
        lease.release();
      }
    },
    compiles: () =>
      lines.filter(({ message }) => message === "compiled").length,
    compileAttempts: () => compileAttempts,
    runsInFlight: () => runsInFlight,
    async close({ keepFiles } = { keepFiles: false }) {
      await engine.close();
      if (!keepFiles) await rm(dir, { recursive: true, force: true });
    },
  };
  return started;
}

/**
 * Waits for `count` snapshot outcomes in the log. Returns the last, whose message must contain
 * `message`.
 */
export async function snapshotEnded(
  { engine, lines }: TestEngine,
  message: string,
  count = 1,
): Promise<LogLine> {
  const ended = () =>
    lines.filter(
      (line) => line.level !== "debug" && line.message.includes("snapshot"),
    );
  await vi.waitFor(
    () => {
      expect(ended()).toHaveLength(count);
    },
    { timeout: 600_000, interval: 50 },
  );
  const line = ended().at(-1);
  if (line === undefined) throw new Error("no snapshot was waited for");
  expect(line.message, String(line.fields["reason"])).toContain(message);
  // A snapshot that was stored before its module was loaded is attached in the background.
  await engine.snapshotsSettled();
  return line;
}

/** A module on the local disk. */
export type LocalModule = ModuleHandle & ModuleFile;

/** Wraps a local file as the loader would. */
export function localModule(file: ModuleFile): LocalModule {
  return { ...file, locate: () => Promise.resolve(file) };
}

/** Writes a module under `dir` and describes it as the loader would. */
export async function writeModule(
  dir: string,
  description: string,
  module: Uint8Array,
): Promise<LocalModule> {
  const filePath = join(dir, description.replace(/^Path /, ""));
  await writeFile(filePath, module);
  const hash = createHash("sha256").update(module).digest("hex");
  return localModule({
    digest: `sha256:${hash}`,
    filePath,
    sizeBytes: module.length,
    description,
  });
}

/** A request scope with a deadline `deadlineMs` from now. */
export function scope(
  deadlineMs = Infinity,
  signal: AbortSignal = new AbortController().signal,
): RequestScope {
  return scopeFromSignal(clock.monotonicMs() + deadlineMs, signal);
}

/** Asserts that a promise rejects with a well-formed EngineError, and returns it. */
export async function refusal(promise: Promise<unknown>): Promise<EngineError> {
  const outcome = await promise.then(
    () => "no error",
    (thrown: unknown) => thrown,
  );
  expect(outcome).toBeInstanceOf(EngineError);
  const error = outcome as EngineError;
  expect(error.message).toMatch(oneSentence);
  return error;
}

/** One line of printable text without a full stop. */
const oneSentence = /^[^\p{Cc}]*[^\p{Cc}.]$/u;

/**
 * Waits for `work` to settle and measures its duration. Assert only lower bounds on the duration.
 * For such an assertion, pass a function, so that the measurement starts before the work does.
 */
export async function timed<T>(
  work: Promise<T> | (() => Promise<T>),
): Promise<{ readonly outcome: PromiseSettledResult<T>; readonly ms: number }> {
  const startedAtMs = clock.monotonicMs();
  const [outcome] = await Promise.allSettled([
    typeof work === "function" ? work() : work,
  ]);
  return { outcome, ms: clock.monotonicMs() - startedAtMs };
}

/** Starts a run of a guest that never returns. It holds its slot until `cancel` is called. */
export function startEndless(
  engine: TestEngine,
  lease: ModuleLease,
  options: CallOptions = {},
): { cancel(): Promise<void> } {
  const caller = new AbortController();
  const { signal } = caller;
  const running = timed(
    engine.run(lease, { ...options, timeoutMs: HOUR_MS, signal }),
  );
  return {
    /** Cancels the run. Fails if it had already ended. */
    async cancel() {
      caller.abort();
      expect((await running).outcome).toMatchObject({
        reason: { code: "run-cancelled" },
      });
    },
  };
}

/** Waits until this many runs hold a slot. */
export async function slotsHeld(
  engine: TestEngine,
  count: number,
): Promise<void> {
  await vi.waitUntil(() => engine.runsInFlight() === count, { interval: 1 });
}

/** Waits until the workers have taken this many runs from their queue. Requires a free slot for a probe run. */
export async function runsStarted(
  engine: TestEngine,
  count: number,
): Promise<void> {
  await slotsHeld(engine, count);
  // The queue is FIFO, so the probe leaves it last.
  await engine.call("v1/hello");
  await slotsHeld(engine, count);
}

/** The messages of a response's results. */
export function messages(response: Uint8Array): string[] {
  const { results } = fromBinary(RunFunctionResponseSchema, response);
  return results.map(({ message }) => message);
}

/** A response's desired state. */
export function desired(response: Uint8Array): State | undefined {
  return fromBinary(RunFunctionResponseSchema, response).desired;
}

/**
 * This process's resident memory without V8's heap, which varies by tens of MiB. The rest belongs
 * to the addon and its guests.
 */
export function residentBytes(): number {
  const { rss, heapTotal } = process.memoryUsage();
  return rss - heapTotal;
}

/** The paths of the compiled artifacts in a cache directory, including snapshots. */
export async function artifactPaths(cacheDir: string): Promise<string[]> {
  const entries = await readdir(join(cacheDir, "compiled"), {
    recursive: true,
    withFileTypes: true,
  });
  return entries
    .filter((entry) => !entry.isDirectory())
    .map((entry) => join(entry.parentPath, entry.name))
    .sort();
}

/** The scope of a tenant's request. */
export function tenantScope(tenant: Tenant, base = scope()): RequestScope {
  return withLogFields(base, () => ({}), undefined, new RequestDemand(tenant));
}
