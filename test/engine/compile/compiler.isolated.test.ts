import { ChildProcess } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";

import {
  afterEach,
  beforeEach,
  describe,
  expect,
  it,
  onTestFinished,
  vi,
} from "vitest";

import {
  createCompiler,
  type Compiler,
  type CompilerOptions,
} from "../../../src/engine/compile/compiler.js";
import { NO_BUDGET } from "../../../src/engine/compile/compile-memory.js";
import { RequestDemand } from "../../../src/common/demand.js";
import type * as Native from "../../../src/engine/native.js";
import type { ModuleFile } from "../../../src/common/ports.js";
import {
  clock,
  createLogCollector,
  MiB,
  writeModule,
  type LogLine,
} from "../../support/engine.js";
import { assembleText, guest } from "../../support/guests.js";
import {
  assembleCoreModule,
  GO_PRODUCERS,
  op,
} from "../../support/wasm-binary.js";
import { recordingMetrics } from "../../function/fixtures.js";
import {
  hasStarted,
  isAlive,
  pidOf,
  scriptThatWaits,
  until,
  writeFakeCompiler,
} from "./fake-compiler.js";
import { tempDir } from "../../support/harness/workspace.js";

/** Overrides the compiler program. With `null`, the real compiler runs, so it must be built. */
const started = vi.hoisted(() => ({ program: null as string | null }));
vi.mock("../../../src/engine/native.js", async (original) => {
  const native = await original<typeof Native>();
  return {
    ...native,
    get compilerPath() {
      return started.program ?? native.compilerPath;
    },
  };
});

// A compile is repeated with one thread only on a machine with several cores.
vi.mock("node:os", async (original) => ({
  ...(await original<object>()),
  availableParallelism: () => 2,
}));

const SMALL_BYTES = 2 * MiB;

let dir: string;
let compilers: Compiler[];
beforeEach(() => {
  dir = tempDir();
  compilers = [];
});
afterEach(() => {
  for (const compiler of compilers) compiler.close();
  started.program = null;
  vi.useRealTimers();
});

function open(options: Partial<CompilerOptions> = {}): {
  compiler: Compiler;
  lines: LogLine[];
  counted: readonly string[];
} {
  const { logger, lines } = createLogCollector();
  const metrics = recordingMetrics();
  const compiler = createCompiler(
    {
      stackLimitBytes: 512 * 1024,
      memoryLimitBytes: 512 * MiB,
      maxConcurrentCompiles: 1,
      ...options,
    },
    clock,
    logger,
    metrics,
  );
  compilers.push(compiler);
  return { compiler, lines, counted: metrics.counted };
}

async function module(text: string): Promise<ModuleFile> {
  return await writeModule(dir, "Path m.wasm", await assembleText(text));
}

const artifact = (name = "artifact") => join(dir, name);

/** A dummy module of the given size, for use with a fake compiler. */
function moduleOfSize(name: string, sizeBytes: number): ModuleFile {
  return {
    digest: `sha256:${name}`,
    filePath: join(dir, name),
    sizeBytes,
    description: `Path ${name}`,
  };
}

function useFakeCompiler(script: string): void {
  started.program = writeFakeCompiler(dir, script);
}

describe("engine/compile/compiler with the real compiler", () => {
  it("writes an artifact, and records a metric and a log line", async () => {
    const { compiler, lines, counted } = open();
    const file = await module('(module (func (export "f")))');

    const failure = await compiler.compile(file, "core", artifact());

    expect(failure).toBeNull();
    expect(existsSync(artifact())).toBe(true);
    expect(counted).toEqual([expect.stringMatching(/^compile 0\.\d+$/)]);
    expect(lines).toEqual([
      {
        level: "info",
        message: "compiled",
        fields: {
          digest: file.digest,
          sizeBytes: file.sizeBytes,
          kind: "core",
          compiler: "cranelift",
          elapsedMs: expect.any(Number) as number,
        },
      },
    ]);
  });

  it("refuses an invalid module, and records a metric and a warning", async () => {
    const { compiler, lines, counted } = open();
    const file = await module("(module (func (result i32) i64.const 1))");

    const failure = await compiler.compile(file, "core", artifact());

    expect(failure).toEqual({
      kind: "refused",
      text: expect.stringMatching(
        /type mismatch: expected i32, found i64/,
      ) as string,
    });
    expect(existsSync(artifact())).toBe(false);
    expect(counted).toHaveLength(1);
    expect(lines).toMatchObject([
      { level: "warn", message: "compile failed", fields: { failure } },
    ]);
  });

  it("records no metric or log line for a check", async () => {
    const { compiler, lines, counted } = open();
    const good = await writeModule(dir, "Path good", await guest("v2/hello"));
    const bad = await writeModule(dir, "Path bad", Buffer.from("(module)"));

    expect(await compiler.check(good)).toEqual({
      kind: "done",
      moduleKind: "component",
    });
    expect(await compiler.check(bad)).toMatchObject({ kind: "refused" });

    expect(lines).toEqual([]);
    expect(counted).toEqual([]);
  });

  describe("with 100 MiB of compile memory", () => {
    const limited = () =>
      open({
        maxTotalCompileMemoryBytes: 100 * MiB,
        compileBudget: { ...NO_BUDGET, checkBytes: 0 },
      }).compiler;
    /** 6 MiB of code that compiles to nothing. */
    const extraFunctions = Array(6).fill({
      locals: 0,
      code: new Uint8Array(MiB).fill(op.nop),
    });
    const write = (...parts: Uint8Array[]) =>
      writeModule(dir, "Path m.wasm", Buffer.concat(parts));

    it("refuses a Go module with too much code in the check, before any compile", async () => {
      const file = await write(
        assembleCoreModule({ extraFunctions }),
        GO_PRODUCERS,
      );

      expect(await limited().check(file)).toEqual({
        kind: "over-budget",
        text: expect.stringMatching(
          /more than the 100 MiB .* a --max-total-compile-memory of 651,/u,
        ),
      });
    });

    it("refuses a module that is larger than that memory in the check", async () => {
      const file = await write(assembleCoreModule({ customBytes: 101 * MiB }));

      expect(await limited().check(file)).toMatchObject({
        kind: "over-budget",
        text: expect.stringContaining("a --max-total-compile-memory of"),
      });
    });

    it.each([
      [
        "a Go module that is mostly custom sections",
        { customBytes: 9 * MiB },
        [GO_PRODUCERS],
      ],
      ["another module with as much code", { extraFunctions }, []],
    ])("compiles %s", async (_, parts, sections) => {
      const compiler = limited();
      const file = await write(assembleCoreModule(parts), ...sections);

      expect(await compiler.check(file)).toMatchObject({ kind: "done" });
      expect(await compiler.compile(file, "core", artifact())).toBeNull();
    });
  });

  it("applies the operator's memory limit to checks", async () => {
    const file = await writeModule(dir, "Path m", await guest("v1/hello"));
    const pages = (count: number) => open({ memoryLimitBytes: count * 65536 });

    expect((await pages(2).compiler.check(file)).kind).toBe("done");
    expect((await pages(1).compiler.check(file)).kind).toBe("refused");
  });
});

describe("engine/compile/compiler jobs", () => {
  it.each([
    {
      name: "check",
      start: (compiler: Compiler, file: ModuleFile) => compiler.check(file),
      task: { check: { memoryLimitBytes: 54321 } },
    },
    {
      name: "compile",
      start: (compiler: Compiler, file: ModuleFile) =>
        compiler.compile(file, "component", "/cache/artifact"),
      task: {
        compile: {
          kind: "component",
          artifactPath: "/cache/artifact",
          sparePath: null,
          quick: false,
          cpu: null,
          snapshot: null,
        },
      },
    },
  ])(
    "limits CPU and address space of a $name by the module's size",
    async ({ start, task }) => {
      useFakeCompiler('printf %s "$1" > "${0%/*}/job"; kill -XCPU $$');
      const { compiler } = open({
        stackLimitBytes: 12345,
        memoryLimitBytes: 54321,
      });
      const job = async (sizeBytes: number) => {
        await start(compiler, moduleOfSize("m", sizeBytes));
        return JSON.parse(readFileSync(join(dir, "job"), "utf8")) as unknown;
      };

      expect(await job(1)).toEqual({
        task,
        modulePath: join(dir, "m"),
        digest: "sha256:m",
        sizeBytes: 1,
        stackLimitBytes: 12345,
        cpuLimitSeconds: 35,
        addressSpaceBytes: 320 * MiB + 24,
        threads: Math.min(4, availableParallelism()),
      });
      expect(await job(77 * MiB)).toMatchObject({
        cpuLimitSeconds: 20 + 15 * 77,
        addressSpaceBytes: 320 * MiB + 24 * 77 * MiB,
      });
    },
  );

  it("gives a tenant one CPU limit for both attempts, and later starts with one thread", async () => {
    useFakeCompiler('echo "$1" >> "${0%/*}/jobs"');
    const { compiler } = open();
    const extras = { demand: new RequestDemand("a") };

    await compiler.compile(moduleOfSize("m", 1), "core", artifact(), extras);
    await compiler.compile(moduleOfSize("m", 1), "core", artifact(), extras);

    const jobs = readFileSync(join(dir, "jobs"), "utf8").trim().split("\n");
    const [first, second, ...later] = jobs.map((job) => JSON.parse(job));
    expect(second.threads).toBe(1);
    expect(second.cpuLimitSeconds).toBeLessThan(first.cpuLimitSeconds);
    expect(later).toEqual([{ ...first, threads: 1 }]);
  });

  it("logs every five seconds that it is still compiling", async () => {
    useFakeCompiler(scriptThatWaits());
    const { compiler, lines } = open();
    vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
    const file = moduleOfSize("m", 1);
    const compiling = compiler.compile(file, "core", artifact());
    await vi.waitUntil(() => hasStarted(artifact()));

    vi.advanceTimersByTime(15_000);

    expect(lines).toHaveLength(3);
    for (const line of lines) {
      expect(line).toEqual({
        level: "info",
        message: "still compiling",
        fields: {
          digest: file.digest,
          sizeBytes: 1,
          kind: "core",
          compiler: "cranelift",
          elapsedMs: expect.any(Number) as number,
        },
      });
    }
    compiler.close();
    await compiling;
    expect(vi.getTimerCount()).toBe(0);
  });
});

describe("engine/compile/compiler queues", () => {
  it("does not let a small module wait behind a large one", async () => {
    useFakeCompiler(scriptThatWaits());
    const { compiler } = open();
    const large = moduleOfSize("large", SMALL_BYTES + 1);
    void compiler.compile(large, "core", artifact("large"));
    await until(() => hasStarted(artifact("large")));
    void compiler.compile(large, "core", artifact("large-2"));

    started.program = null;
    const small = await module("(module)");
    const failure = await compiler.compile(small, "core", artifact("small"));

    expect(failure).toBeNull();
    expect(isAlive(pidOf(artifact("large")))).toBe(true);
    expect(hasStarted(artifact("large-2"))).toBe(false);
  });

  it("does not let a large module wait behind a small one", async () => {
    useFakeCompiler(scriptThatWaits());
    const { compiler } = open();

    void compiler.compile(
      moduleOfSize("small", SMALL_BYTES),
      "core",
      artifact("small"),
    );
    void compiler.compile(
      moduleOfSize("large", SMALL_BYTES + 1),
      "core",
      artifact("large"),
    );

    await until(
      () => hasStarted(artifact("small")) && hasStarted(artifact("large")),
    );
  });

  it("runs up to maxConcurrentCompiles large compiles and one small compile concurrently", async () => {
    useFakeCompiler(scriptThatWaits());
    const { compiler } = open({ maxConcurrentCompiles: 2 });
    for (const name of ["large-1", "large-2", "large-3"]) {
      const file = moduleOfSize(name, SMALL_BYTES + 1);
      void compiler.compile(file, "core", artifact(name));
    }
    for (const name of ["small-1", "small-2"])
      void compiler.compile(moduleOfSize(name, 1), "core", artifact(name));
    await until(() =>
      ["large-1", "large-2", "small-1"].every((name) =>
        hasStarted(artifact(name)),
      ),
    );
    expect([
      hasStarted(artifact("large-3")),
      hasStarted(artifact("small-2")),
    ]).toEqual([false, false]);

    process.kill(pidOf(artifact("small-1")), "SIGKILL");
    process.kill(pidOf(artifact("large-2")), "SIGKILL");

    await until(
      () => hasStarted(artifact("large-3")) && hasStarted(artifact("small-2")),
    );
  });

  it("refuses a compile when 256 are already waiting", async () => {
    useFakeCompiler(scriptThatWaits());
    const { compiler } = open();
    const file = moduleOfSize("m", 1);
    const waiting = Array.from({ length: 257 }, (_, n) =>
      compiler.compile(file, "core", artifact(`${n}`)),
    );
    await until(() => hasStarted(artifact("0")));

    const failure = await compiler.compile(file, "core", artifact());

    expect(failure).toEqual({
      kind: "unavailable",
      text: "too many modules are waiting to be compiled",
    });
    compiler.close();
    await Promise.all(waiting);
  });
});

describe("engine/compile/compiler checks", () => {
  const modulePath = (name: string) => join(dir, name);

  it("a check does not wait for compiles", async () => {
    useFakeCompiler(scriptThatWaits());
    const { compiler } = open();
    const small = moduleOfSize("small", SMALL_BYTES);
    const large = moduleOfSize("large", SMALL_BYTES + 1);
    for (const name of ["1", "2", "3"]) {
      void compiler.compile(small, "core", artifact(`small-${name}`));
      void compiler.compile(large, "core", artifact(`large-${name}`));
    }
    await until(() =>
      ["small-1", "large-1"].every((name) => hasStarted(artifact(name))),
    );

    started.program = null;
    const file = await writeModule(dir, "Path m", await guest("v1/hello"));
    const outcome = await compiler.check(file);

    expect(outcome).toEqual({ kind: "done", moduleKind: "core" });
    expect(isAlive(pidOf(artifact("small-1")))).toBe(true);
    expect(isAlive(pidOf(artifact("large-1")))).toBe(true);
  });

  it("a check does not delay compiles", async () => {
    useFakeCompiler(scriptThatWaits("modulePath"));
    const { compiler } = open();
    for (const name of ["a", "b", "c"])
      void compiler.check(moduleOfSize(name, 1));
    await until(() => ["a", "b"].every((name) => hasStarted(modulePath(name))));

    started.program = null;
    const file = await module("(module)");

    expect(await compiler.compile(file, "core", artifact())).toBeNull();
    expect(isAlive(pidOf(modulePath("a")))).toBe(true);
  });

  it.each([
    { name: "small", sizeBytes: 1 },
    { name: "large", sizeBytes: SMALL_BYTES + 1 },
  ])(
    "runs at most two checks of $name modules at a time",
    async ({ sizeBytes }) => {
      useFakeCompiler(scriptThatWaits("modulePath"));
      const { compiler } = open({ maxConcurrentCompiles: 8 });
      for (const name of ["a", "b", "c"])
        void compiler.check(moduleOfSize(name, sizeBytes));
      await until(() =>
        ["a", "b"].every((name) => hasStarted(modulePath(name))),
      );
      expect(hasStarted(modulePath("c"))).toBe(false);

      process.kill(pidOf(modulePath("a")), "SIGKILL");

      await until(() => hasStarted(modulePath("c")));
      expect(isAlive(pidOf(modulePath("b")))).toBe(true);
    },
  );

  it("refuses a check when 256 are already waiting", async () => {
    useFakeCompiler(scriptThatWaits("modulePath"));
    const { compiler } = open();
    const waiting = Array.from({ length: 258 }, () =>
      compiler.check(moduleOfSize("m", 1)),
    );
    await until(() => hasStarted(modulePath("m")));

    expect(await compiler.check(moduleOfSize("m", 1))).toEqual({
      kind: "unavailable",
      text: expect.stringContaining("too many modules") as string,
    });
    compiler.close();
    await Promise.all(waiting);
  });
});

describe("engine/compile/compiler close", () => {
  const shuttingDown = {
    kind: "unavailable",
    text: "the runtime is shutting down",
  };

  it("kills running jobs and fails waiting ones without starting them", async () => {
    useFakeCompiler(scriptThatWaits());
    const { compiler } = open();
    const file = moduleOfSize("m", 1);
    const running = compiler.compile(file, "core", artifact("running"));
    const waiting = compiler.compile(file, "core", artifact("waiting"));
    await until(() => hasStarted(artifact("running")));

    compiler.close();

    expect(await running).toEqual(shuttingDown);
    expect(await waiting).toEqual(shuttingDown);
    expect(isAlive(pidOf(artifact("running")))).toBe(false);
    expect(hasStarted(artifact("waiting"))).toBe(false);
  });

  it("refuses new jobs after close", async () => {
    const { compiler } = open();
    const file = await module("(module)");

    compiler.close();
    compiler.close();

    expect(await compiler.check(file)).toEqual(shuttingDown);
    expect(await compiler.compile(file, "core", artifact())).toEqual(
      shuttingDown,
    );
    expect(existsSync(artifact())).toBe(false);
  });
});

describe("engine/compile/compiler tenants", () => {
  const LARGE_BYTES = 10 * MiB;
  function start(compiler, name, tenant, extras = {}) {
    const demand = new RequestDemand(tenant);
    return compiler.compile(
      moduleOfSize(name, LARGE_BYTES),
      "core",
      artifact(name),
      { demand, ...extras },
    );
  }
  async function finish(name) {
    await until(() => hasStarted(artifact(name)));
    process.kill(pidOf(artifact(name)));
  }

  it("a new module waits for one compile of each other tenant", async () => {
    useFakeCompiler(scriptThatWaits());
    const { compiler } = open();
    for (const name of ["a1", "a2", "a3", "b1", "b2", "v1"])
      void start(compiler, name, name[0]);

    await finish("a1");
    await finish("b1");

    await until(() => hasStarted(artifact("v1")));
    expect(["a2", "b2"].filter((name) => hasStarted(artifact(name)))).toEqual(
      [],
    );
  });

  it("starts a compile only when enough compile memory is free", async () => {
    useFakeCompiler(scriptThatWaits());
    // Each compile may use 320 + 24 × 10 MiB.
    const { compiler } = open({
      maxConcurrentCompiles: 3,
      maxTotalCompileMemoryBytes: 1200 * MiB,
    });
    for (const name of ["a", "b", "c"]) void start(compiler, name, name);
    await until(() => hasStarted(artifact("a")) && hasStarted(artifact("b")));
    await delay(100);
    expect(hasStarted(artifact("c"))).toBe(false);

    await finish("a");

    await until(() => hasStarted(artifact("c")));
  });

  it("refuses a compile that does not fit the cache quota", async () => {
    const reserve = vi.fn(() => Promise.resolve(null));
    const { compiler } = open({ quota: { reserve, wrote: vi.fn() } });

    expect(await start(compiler, "a", "team-a")).toMatchObject({
      kind: "unavailable",
      text: expect.stringContaining("--max-cache-size"),
    });
    expect(reserve).toHaveBeenCalledWith(4 * LARGE_BYTES, "sha256:a", "team-a");
  });

  it("reports the size of the code, snapshot and incremental cache file to the cache quota", async () => {
    useFakeCompiler(
      `echo '{"done":true,"kind":"core"}'; echo '{"snapshot":true}'`,
    );
    writeFileSync(artifact("a"), Buffer.alloc(100));
    writeFileSync(`${artifact("a")}.snapshot`, Buffer.alloc(20));
    const incremental = { writtenBytes: 3, begin: vi.fn(), end: vi.fn() };
    const release = vi.fn();
    const { compiler } = open({ quota: { reserve: async () => release } });

    await start(compiler, "a", null, { incremental, onSnapshot: vi.fn() });
    await compiler.idle();

    expect(release).toHaveBeenCalledExactlyOnceWith(123);
  });

  it("kills a snapshot after 5 s if another module's compile waits for it", async () => {
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
    onTestFinished(() => void vi.useRealTimers());
    // The first line reports the artifact as written; the snapshot then never finishes.
    useFakeCompiler(`echo '{"done":true,"kind":"core"}'; ${scriptThatWaits()}`);
    const { compiler } = open({ preemptsSnapshots: true });
    const onSnapshot = vi.fn();
    expect(await start(compiler, "go", "a", { onSnapshot })).toBeNull();

    const kill = vi.spyOn(ChildProcess.prototype, "kill");
    onTestFinished(() => kill.mockRestore());

    const next = start(compiler, "next", "b");
    await vi.advanceTimersByTimeAsync(4_999);
    expect(kill).not.toHaveBeenCalled();
    await vi.advanceTimersByTimeAsync(1);

    expect(await next).toBeNull();
    expect(onSnapshot).toHaveBeenCalledExactlyOnceWith({
      kind: "preempted",
      path: `${artifact("go")}.snapshot`,
    });
  });

  it("takes a postponed snapshot only when no compile is waiting", async () => {
    useFakeCompiler(scriptThatWaits());
    // A snapshot job asks for memory when it leaves the queue.
    const borrowMemory = vi.fn(() => new Promise(() => undefined));
    const { compiler } = open({ preemptsSnapshots: true });
    void start(compiler, "first", "a");
    void compiler.snapshot({
      artifact: { kind: "core", sizeBytes: 1 },
      stepEnv: [],
      demand: new RequestDemand("b"),
      borrowMemory,
    });
    void start(compiler, "second", "a");

    await finish("first");
    await until(() => hasStarted(artifact("second")));
    expect(borrowMemory).not.toHaveBeenCalled();
    await finish("second");

    await until(() => borrowMemory.mock.calls.length > 0);
  });
});
