import { existsSync } from "node:fs";
import { join } from "node:path";

import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import {
  createEngine,
  type Engine,
  type EngineOptions,
} from "../../src/engine/engine.js";
import type * as Native from "../../src/engine/native.js";
import type {
  EngineSettings,
  NativeAddon,
  NativeEngine,
  RunDone,
  RunReport,
} from "../../src/engine/native.js";
import type { RunRequest } from "../../src/engine/run/run.js";
import type { Logger } from "../../src/common/ports.js";
import {
  clock,
  createLogCollector,
  MiB,
  refusal,
  scope,
} from "../support/engine.js";
import { recordingMetrics } from "../function/fixtures.js";
import {
  failed,
  fakeModule,
  moduleFile,
  reportOf,
  settle as turn,
  useFakeTime,
  type FakeModule,
} from "./fixtures.js";
import { tempDir } from "../support/harness/workspace.js";

const loaded = vi.hoisted(() => ({ addon: null as NativeAddon | null }));
vi.mock("../../src/engine/native.js", async (original) => ({
  ...(await original<typeof Native>()),
  loadAddon: () => loaded.addon,
}));

let cacheDir: string;
beforeEach(() => {
  cacheDir = tempDir();
  useFakeTime();
});
afterEach(() => {
  vi.useRealTimers();
});

/** A run in the fake addon. */
interface FakeRun {
  readonly id: number;
  readonly memoryLimitBytes: number;
  /** The value that `remainingMs` returns. A negative value makes the run overdue. */
  leftMs: number;
  cancels: number;
  /** Ends the run through the addon's completion callback. */
  done(response: Buffer | null, report?: RunReport): void;
}

/** Waits two event-loop turns, because a run starts at the end of an event-loop turn. */
async function settle(): Promise<void> {
  await turn();
  await turn();
}

/**
 * An engine with a fake addon, in which every artifact is cached and runs wait until the test ends
 * them.
 */
function setUp(
  options: Partial<EngineOptions> = {},
  pooled = true,
  failure: Error | null = null,
) {
  const settings: EngineSettings[] = [];
  const modules: FakeModule[] = [];
  const runs: FakeRun[] = [];
  const closeNative = vi.fn<() => void>();
  let abi = 1;

  class FakeEngine implements NativeEngine {
    readonly compatibilityHash = "cafe";
    readonly pooled = pooled;
    readonly close = closeNative;
    readonly #done: RunDone;
    constructor(given: EngineSettings, done: RunDone) {
      if (failure !== null) throw failure;
      settings.push(given);
      this.#done = done;
    }
    seal: NativeEngine["seal"] = () => Promise.resolve(null);
    load: NativeEngine["load"] = () => {
      const module = fakeModule(abi);
      modules.push(module);
      return Promise.resolve(module);
    };
    run: NativeEngine["run"] = (id, module, _bytes, timeoutMs, _in, memory) => {
      if ((module as FakeModule).dispose.mock.calls.length > 0)
        throw new Error("the module was disposed of");
      runs.push({
        id,
        memoryLimitBytes: memory,
        leftMs: timeoutMs,
        cancels: 0,
        done: (response, report) => {
          this.#done(id, response, report ?? null);
        },
      });
    };
    cancel: NativeEngine["cancel"] = (id) => {
      this.#find(id).cancels += 1;
    };
    remainingMs: NativeEngine["remainingMs"] = (id) => this.#find(id).leftMs;

    #find(id: number): FakeRun {
      const run = runs.find((one) => one.id === id);
      if (run === undefined) throw new Error(`no run has the number ${id}`);
      return run;
    }
  }
  loaded.addon = {
    NativeEngine: FakeEngine,
    egressAllowanceBytes: () => 0,
  };
  const { logger, lines } = createLogCollector();
  const metrics = recordingMetrics();
  const engine: Engine = createEngine(
    {
      cacheDir,
      artifactKey: null,
      trustCacheDir: false,
      engineWorkers: 3,
      memoryLimitBytes: 512 * MiB,
      stackLimitBytes: 4096,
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
    },
    clock,
    logger,
    metrics,
  );
  const request: RunRequest = {
    bytes: new Uint8Array(),
    limits: { timeoutMs: 1_000, memoryBytes: MiB, concurrency: null },
    env: [],
    egress: null,
    privateTmp: false,
    hasSecrets: () => false,
    redact: (text) => text,
    stepKey: "step",
    logger,
  };
  return {
    engine,
    request,
    lines,
    counted: metrics.counted,
    settings,
    modules,
    runs,
    closeNative,
    setAbi: (value: number) => {
      abi = value;
    },
  };
}

describe("engine/engine start", () => {
  it("passes the operator's settings to the addon", () => {
    const artifactKey = new Uint8Array([1, 2, 3]);

    const { settings, lines } = setUp({
      artifactKey,
      trustCacheDir: true,
      maxConcurrentRuns: 17,
    });

    expect(settings).toEqual([
      {
        engineWorkers: 3,
        stackLimitBytes: 4096,
        memoryLimitBytes: 512 * MiB,
        poolSlots: 17,
        quickCompiles: false,
        artifactKey,
        trustCacheDir: true,
        maxResponseBytes: 16 * MiB,
      },
    ]);
    expect(lines).toEqual([]);
    expect(existsSync(join(cacheDir, "compiled", "cafe"))).toBe(true);
  });

  it("defaults to a random artifact key and a pool of 256 slots", () => {
    const [first] = setUp().settings;
    const [second] = setUp().settings;

    expect(first?.artifactKey).toHaveLength(32);
    expect(first?.artifactKey).not.toEqual(second?.artifactKey);
    expect(first?.poolSlots).toBe(256);
  });

  it("logs a warning when the memory pool cannot be reserved", () => {
    const { lines } = setUp({}, false);

    expect(lines).toEqual([
      {
        level: "warn",
        message:
          "cannot reserve the memory pool; allocating run memory on demand",
        fields: {},
      },
    ]);
  });
});

describe("engine/engine load", () => {
  it.each([1, 2] as const)("leases a module of ABI %d", async (abi) => {
    const { engine, setAbi } = setUp();
    setAbi(abi);

    const lease = await engine.load(moduleFile(1), scope());

    expect(lease).toMatchObject({
      digest: moduleFile(1).digest,
      description: "Path m1.wasm",
      abi,
    });
  });

  it("frees a released module that exceeds maxCachedModules", async () => {
    const { engine, modules } = setUp({ maxCachedModules: 1 });
    const held = await engine.load(moduleFile(1), scope());
    const other = await engine.load(moduleFile(2), scope());
    await settle();

    other.release();
    other.release();

    expect(modules[1]?.dispose).toHaveBeenCalledTimes(1);
    expect(modules[0]?.dispose).not.toHaveBeenCalled();
    held.release();
  });
});

describe("engine/engine start failure", () => {
  it("throws engine-fault with the addon's error", () => {
    const cause = new Error("cannot start the sandbox: 200 worker threads");

    expect(() => setUp({}, true, cause)).toThrow(
      expect.objectContaining({
        name: "EngineError",
        code: "engine-fault",
        message: "cannot start the sandbox: 200 worker threads",
        cause,
      }) as Error,
    );
  });
});

describe("engine/engine run", () => {
  it("returns the guest's response bytes", async () => {
    const { engine, request, runs } = setUp();
    const lease = await engine.load(moduleFile(1), scope());

    const running = engine.run(lease, request, scope());
    await settle();
    runs[0]?.done(Buffer.from("response"));

    expect(await running).toEqual(Buffer.from("response"));
  });

  it("logs a run's wait and run times to the runtime's logger, not the guest's", async () => {
    const { engine, request, runs, lines } = setUp();
    const lease = await engine.load(moduleFile(1), scope());
    const guestLog = createLogCollector();

    const running = engine.run(
      lease,
      { ...request, logger: guestLog.logger },
      { ...scope(), logFields: { step: "a" } },
    );
    await settle();
    await vi.advanceTimersByTimeAsync(30);
    runs[0]?.done(Buffer.from("response"));
    await running;

    expect(lines.at(-1)).toMatchObject({
      level: "debug",
      message: "run ended",
      fields: { step: "a", waitMs: 0, runMs: 30 },
    });
    expect(guestLog.lines).toEqual([]);
  });

  it("records cache, queue and run metrics", async () => {
    const { engine, request, runs, counted } = setUp();
    const lease = await engine.load(moduleFile(1), scope());

    const running = engine.run(lease, request, scope());
    await settle();
    await vi.advanceTimersByTimeAsync(30);
    runs[0]?.done(Buffer.from("response"));
    await running;

    expect(counted).toEqual([
      "compiled miss",
      "loaded 1",
      "artifact hit",
      "queued 0",
      "running 1",
      "run ok 0.03",
      "running 0",
    ]);
  });

  it("cancels a run that has a slot but has not started when the engine closes", async () => {
    const { engine, request, runs } = setUp();
    const lease = await engine.load(moduleFile(1), scope());

    const running = refusal(engine.run(lease, request, scope()));
    await engine.close();

    expect((await running).code).toBe("run-cancelled");
    expect(runs).toHaveLength(0);
  });

  it("refuses a lease from another engine", async () => {
    const one = setUp();
    const other = setUp();
    const lease = await other.engine.load(moduleFile(1), scope());

    const error = await refusal(one.engine.run(lease, one.request, scope()));

    expect(error.code).toBe("engine-fault");
    expect(one.runs).toHaveLength(0);
  });

  it("holds the slot until the sandbox finishes, even after the caller has timed out", async () => {
    const { engine, request, runs } = setUp({ maxConcurrentRuns: 1 });
    const lease = await engine.load(moduleFile(1), scope());
    const first = refusal(engine.run(lease, request, scope()));
    await settle();
    const second = engine.run(lease, request, scope());
    for (const run of runs) run.leftMs = -100;
    await vi.advanceTimersByTimeAsync(2_000);
    expect((await first).code).toBe("run-timeout");
    await settle();
    expect(runs).toHaveLength(1);

    runs[0]?.done(null, failed("timeout"));
    await settle();
    expect(runs).toHaveLength(2);
    runs[1]?.done(Buffer.from("second"));

    expect(await second).toEqual(Buffer.from("second"));
  });

  it.each([
    { name: "fails", report: failed("trap") },
    { name: "ends with an internal sandbox error", report: failed("internal") },
  ])("releases the slot when a run $name", async ({ report }) => {
    const { engine, request, runs } = setUp({ maxConcurrentRuns: 1 });
    const lease = await engine.load(moduleFile(1), scope());
    const first = refusal(engine.run(lease, request, scope()));
    const second = engine.run(lease, request, scope());
    await settle();

    runs[0]?.done(null, report);
    await first;
    await settle();
    runs[1]?.done(Buffer.from("second"));

    expect(await second).toEqual(Buffer.from("second"));
  });

  it("releases the slot and logs an error when guest output cannot be logged", async () => {
    const { engine, request, runs, lines } = setUp({ maxConcurrentRuns: 1 });
    const lease = await engine.load(moduleFile(1), scope());
    const full = new Error("the log is full");
    const logger: Logger = {
      ...request.logger,
      child: () => logger,
      info: () => {
        throw full;
      },
    };
    const first = engine.run(lease, { ...request, logger }, scope());
    const second = engine.run(lease, request, scope());
    await settle();

    const line = { source: "info" as const, message: "hello", pairs: [] };
    runs[0]?.done(Buffer.from("first"), reportOf({ lines: [line] }));
    await settle();
    runs[1]?.done(Buffer.from("second"));

    expect(await first).toEqual(Buffer.from("first"));
    expect(await second).toEqual(Buffer.from("second"));
    expect(lines).toContainEqual({
      level: "error",
      message: "cannot report a run's outcome",
      fields: { err: full },
    });
  });

  it("releases the slot when the addon refuses to start the run", async () => {
    const { engine, request, runs, modules } = setUp({ maxConcurrentRuns: 1 });
    const disposed = await engine.load(moduleFile(1), scope());
    modules[0]?.dispose();
    const good = await engine.load(moduleFile(2), scope());

    const error = await refusal(engine.run(disposed, request, scope()));

    expect(error.code).toBe("engine-fault");
    const running = engine.run(good, request, scope());
    await settle();
    runs[0]?.done(null);
    expect(await running).toHaveLength(0);
  });

  it("enforces limits.concurrency", async () => {
    const { engine, request, runs } = setUp();
    const lease = await engine.load(moduleFile(1), scope());
    const step = {
      ...request,
      limits: { ...request.limits, concurrency: 1 },
    };
    void engine.run(lease, step, scope());

    const waiting = refusal(engine.run(lease, step, scope(10)));
    await vi.advanceTimersByTimeAsync(10);

    expect((await waiting).message).toContain("limits.concurrency");
    expect(runs).toHaveLength(1);
  });

  it.each([
    {
      name: "below the run's limit",
      maxTotalRunMemoryBytes: 3 * MiB,
      boundBy: "--max-total-run-memory",
      want: 3 * MiB,
    },
    {
      name: "equal to the run's limit",
      maxTotalRunMemoryBytes: 4 * MiB,
      boundBy: "limits.memory",
      want: 4 * MiB,
    },
    {
      name: "above the run's limit",
      maxTotalRunMemoryBytes: 5 * MiB,
      boundBy: "limits.memory",
      want: 4 * MiB,
    },
    {
      name: "unset",
      maxTotalRunMemoryBytes: 0,
      boundBy: "limits.memory",
      want: 4 * MiB,
    },
  ])(
    "caps a run's memory at $boundBy, and names it, when the total memory limit is $name",
    async ({ maxTotalRunMemoryBytes, boundBy, want }) => {
      const { engine, request, runs } = setUp({ maxTotalRunMemoryBytes });
      const lease = await engine.load(moduleFile(1), scope());
      const limits = { ...request.limits, memoryBytes: 4 * MiB };

      const refused = refusal(
        engine.run(lease, { ...request, limits }, scope()),
      );
      await settle();

      expect(runs[0]?.memoryLimitBytes).toBe(want);
      runs[0]?.done(null, failed("memory"));
      expect((await refused).message).toContain(
        `it ran out of memory, ${boundBy} is ${want / MiB}Mi: `,
      );
    },
  );
});

describe("engine/engine close", () => {
  it("cancels runs, waits for them to end, then frees modules and the addon", async () => {
    const { engine, request, runs, modules, closeNative } = setUp({
      maxConcurrentRuns: 1,
    });
    const lease = await engine.load(moduleFile(1), scope());
    const running = refusal(engine.run(lease, request, scope()));
    const waiting = refusal(engine.run(lease, request, scope()));
    await settle();

    const closing = engine.close();
    await settle();

    expect(runs.map(({ cancels }) => cancels)).toEqual([1]);
    expect((await waiting).message).toContain("shutting down");
    expect(closeNative).not.toHaveBeenCalled();
    runs[0]?.done(null, failed("cancelled"));
    await closing;
    expect((await running).code).toBe("run-cancelled");
    expect(modules[0]?.dispose).toHaveBeenCalledTimes(1);
    expect(closeNative).toHaveBeenCalledTimes(1);
    expect(runs).toHaveLength(1);
  });

  it("waits at most two seconds for a stuck run, then fails it as cancelled", async () => {
    const { engine, request, closeNative } = setUp();
    const lease = await engine.load(moduleFile(1), scope());
    const limits = { ...request.limits, timeoutMs: 60_000 };
    const running = refusal(engine.run(lease, { ...request, limits }, scope()));
    await settle();

    const closing = engine.close();
    await vi.advanceTimersByTimeAsync(1_999);
    expect(closeNative).not.toHaveBeenCalled();
    await vi.advanceTimersByTimeAsync(1);
    await closing;

    expect(closeNative).toHaveBeenCalledTimes(1);
    expect((await running).code).toBe("run-cancelled");
  });

  it("refuses new runs after close", async () => {
    const { engine, request, runs } = setUp();
    const lease = await engine.load(moduleFile(1), scope());

    await engine.close();

    const error = await refusal(engine.run(lease, request, scope()));
    expect(error.code).toBe("run-cancelled");
    expect(runs).toHaveLength(0);
  });
});
