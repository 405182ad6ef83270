import { getEventListeners } from "node:events";
import { dirname } from "node:path";

import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import type { ArtifactStore } from "../../../src/engine/artifacts/artifact-store.js";
import type { Compiler } from "../../../src/engine/compile/compiler.js";
import type {
  CompileFailure,
  CompilerOutcome,
} from "../../../src/engine/compile/compiler-process.js";
import { EngineError } from "../../../src/engine/error.js";
import {
  createCompiledModules,
  type CompiledModules,
} from "../../../src/engine/load/compiled-modules.js";
import type { BaselineOnDisk } from "../../../src/engine/load/load-job.js";
import { createPrecompiledModules } from "../../../src/engine/artifacts/precompiled-modules.js";
import { PREEMPTED } from "../../../src/engine/compile/compile-jobs.js";
import {
  createModuleStore,
  type ModuleStore,
} from "../../../src/engine/load/module-store.js";
import type { ModuleKind, NativeEngine } from "../../../src/engine/native.js";
import { LoaderError } from "../../../src/loader/index.js";
import type {
  CodeDownload,
  PrecompiledLookup,
  ModuleFile,
} from "../../../src/common/ports.js";
import {
  clock,
  createLogCollector,
  refusal,
  scope,
} from "../../support/engine.js";
import { recordingMetrics } from "../../function/fixtures.js";
import {
  deferred,
  digestOf,
  fakeModule,
  fakeNative,
  moduleFile,
  settle,
  useFakeTime,
  type FakeModule,
} from "../fixtures.js";

const TEN_MINUTES_MS = 600_000;
const RUNTIME_FAILED =
  "load-failed: module Path m1.wasm cannot be loaded: the runtime failed, see its log";
const m1 = moduleFile(1);
const isCore: CompilerOutcome = { kind: "done", moduleKind: "core" };
const CI = `sha256:${"c".repeat(64)}`;
const noModule: CompilerOutcome = { kind: "refused", text: "not a module" };

let store: ModuleStore;
beforeEach(useFakeTime);
afterEach(() => {
  store.close();
  vi.useRealTimers();
});

/**
 * A loader with a real module store. The compiler and addon are fakes that track artifacts by path;
 * tests override them to inject failures.
 */
function setUp(
  maxModules = 0,
  {
    fastFirstCompile = false,
    baselineOnDisk = null as BaselineOnDisk | null,
    trustsCi = false,
    snapshots = null,
  } = {},
) {
  const written = new Set<string>();
  const sealed = new Map<string, ModuleKind>();
  const directories = ["/cache"];
  let temporaries = 0;
  const check = vi.fn<Compiler["check"]>(() => Promise.resolve(isCore));
  const seal = vi.fn<NativeEngine["seal"]>((path, kind, { filePath }) => {
    if (!written.delete(path)) throw new Error(`[io] no such file ${path}`);
    sealed.set(filePath, kind);
    return Promise.resolve(null);
  });
  const load = vi.fn<NativeEngine["load"]>(({ filePath }) => {
    const kind = sealed.get(filePath);
    return kind === undefined
      ? Promise.reject(new Error("[absent] there is no artifact"))
      : Promise.resolve(fakeModule(kind === "core" ? 1 : 2));
  });
  const compile = vi.fn<Compiler["compile"]>((_module, _kind, path) => {
    written.add(path);
    return Promise.resolve(null);
  });
  const fallBack = vi.fn<ArtifactStore["fallBack"]>(() => {
    directories.unshift("/fallback");
  });
  const discard = vi.fn<ArtifactStore["discard"]>((path) => {
    written.delete(path);
    sealed.delete(path);
    return Promise.resolve();
  });
  const artifacts: ArtifactStore = {
    get directory() {
      return directories[0] ?? "";
    },
    pathsOf: (digest) => directories.map((place) => `${place}/${digest}`),
    finalPath: (path, digest) =>
      `${dirname(path).replace("spare", "fallback")}/${digest}`,
    added: () => Promise.resolve(),
    temporaryPath: () => `${directories[0] ?? ""}/tmp-${temporaries++}`,
    sparePath: () => "/spare/tmp",
    discard,
    fallBack,
    close: () => undefined,
  };
  const native = fakeNative({ seal, load });
  const { logger, lines } = createLogCollector();
  const metrics = recordingMetrics();
  store = createModuleStore({ keepsIdle: true, maxModules }, clock);
  const compiler = {
    check,
    compile,
    close: () => undefined,
    compileFor: () => Promise.reject(new Error("nothing is for others")),
    unpack: vi.fn<Compiler["unpack"]>((_code, _packedPath, path) => {
      written.add(path);
      return Promise.resolve(null);
    }),
  };
  const precompiled = createPrecompiledModules({
    native,
    artifacts,
    compiler,
    store,
    logger,
    metrics,
    trustedKeys: () => new Set([CI]),
    compatibilityHashes: ["v3", "v2"],
  });
  const loader = createCompiledModules({
    native,
    store,
    artifacts,
    compiler,
    precompiled: trustsCi ? precompiled : null,
    snapshots,
    awaitsSnapshots: true,
    fastFirstCompile,
    baselineOnDisk,
    clock,
    logger,
    metrics,
  });
  const calls = () => ({
    checks: check.mock.calls.length,
    compiles: compile.mock.calls.length,
    loads: load.mock.calls.length,
    seals: seal.mock.calls.length,
  });
  return {
    loader,
    check,
    seal,
    load,
    compile,
    fallBack,
    discard,
    sealed,
    written,
    lines,
    counted: metrics.counted,
    calls,
  };
}

type Parts = ReturnType<typeof setUp>;

/** Makes the next compile wait until the test resolves the returned promise. */
function slowCompile({ compile, written }: Parts) {
  const end = deferred<CompileFailure | null>();
  compile.mockImplementationOnce(async (_module, _kind, path) => {
    const failure = await end.promise;
    if (failure === null) written.add(path);
    return failure;
  });
  return end;
}

async function failure(loader: CompiledModules, module = m1) {
  const { code, message } = await refusal(loader.load(module, scope()));
  return `${code}: ${message}`;
}

describe("engine/load/compiled-modules tiers", () => {
  it("stores a module before its compile's snapshot can arrive", async () => {
    const attach = vi.fn(() => new Promise(() => undefined));
    const snapshots = { register: () => undefined, attach };

    void setUp(0, { snapshots }).loader.load(m1, scope(), true);

    await vi.waitFor(() => expect(attach).toHaveBeenCalled());
    expect(store.lease(m1.digest)).not.toBeNull();
  });

  it("compiles an uncached module into the disk cache and leaves no temporary file", async () => {
    const parts = setUp();

    const lease = await parts.loader.load(m1, scope());

    expect(lease.module.abi).toBe(1);
    expect([...parts.sealed]).toEqual([[`/cache/${m1.digest}`, "core"]]);
    expect(parts.written.size).toBe(0);
  });

  it("loads a component with ABI 2", async () => {
    const parts = setUp();
    parts.check.mockResolvedValueOnce({
      kind: "done",
      moduleKind: "component",
    });

    const lease = await parts.loader.load(m1, scope());

    expect(lease.module.abi).toBe(2);
  });

  it("loads a cached artifact without checking or compiling the module", async () => {
    const parts = setUp();
    parts.sealed.set(`/cache/${m1.digest}`, "core");

    await parts.loader.load(m1, scope());

    expect(parts.calls()).toMatchObject({ checks: 0, compiles: 0 });
    expect(parts.lines).toEqual([
      {
        level: "info",
        message: "module loaded",
        fields: { digest: m1.digest, elapsedMs: 0, pooled: true },
      },
    ]);
  });

  it("serves a module from memory without touching the disk or the compiler", async () => {
    const parts = setUp();
    const first = await parts.loader.load(m1, scope());
    const before = parts.calls();

    const second = await parts.loader.load(moduleFile(1), scope());

    expect(second.module).toBe(first.module);
    expect(parts.calls()).toEqual(before);
  });

  it("serves a module from memory even after the caller's deadline", async () => {
    const parts = setUp();
    await parts.loader.load(m1, scope());

    const lease = await parts.loader.load(m1, scope(-1, AbortSignal.abort()));

    expect(lease.module.abi).toBe(1);
  });

  it.each(["stale", "unmappable", "io", "internal"])(
    "recompiles and logs the reason when the cached artifact fails to load with the code %j",
    async (code) => {
      const parts = setUp();
      parts.sealed.set(`/cache/${m1.digest}`, "core");
      parts.load.mockRejectedValueOnce(new Error(`[${code}] bad artifact`));

      await parts.loader.load(m1, scope());

      expect(parts.calls().compiles).toBe(1);
      expect(parts.lines).toContainEqual({
        level: "info",
        message: "cached artifact is unusable; recompiling",
        fields: {
          digest: m1.digest,
          path: `/cache/${m1.digest}`,
          reason: "bad artifact",
        },
      });
    },
  );
});

describe("engine/load/compiled-modules on a noexec cache directory", () => {
  it("warns once that artifacts are copied to memory, with their size and the flag to change", async () => {
    const parts = setUp();
    const copied = { reason: "it is mounted noexec", sizeBytes: 150_000_000 };
    parts.load.mockImplementation(() =>
      Promise.resolve({ ...fakeModule(), copied }),
    );

    for (const n of [1, 2]) await parts.loader.load(moduleFile(n), scope());

    const warnings = parts.lines.filter(({ level }) => level === "warn");
    expect(warnings).toEqual([
      {
        level: "warn",
        message: expect.stringMatching(
          /to memory.*--cache-dir.*noexec/,
        ) as string,
        fields: { digest: m1.digest, path: `/cache/${m1.digest}`, ...copied },
      },
    ]);
  });
});

describe("engine/load/compiled-modules baseline code", () => {
  const large = moduleFile(2, { sizeBytes: 3_000_000 });
  const baselineFlags = ({ compile }: Parts) =>
    compile.mock.calls.map(([, , , extras]) => extras?.isBaseline);

  it("compiles only large modules with the baseline compiler first, then optimizes them", async () => {
    const parts = setUp(0, { fastFirstCompile: true });

    for (const module of [m1, large]) await parts.loader.load(module, scope());
    await settle();

    expect(baselineFlags(parts)).toEqual([false, true, false]);
  });

  /** Loads baseline code. The test ends the optimizing compile. */
  async function startUpgrade() {
    const parts = setUp(0, { fastFirstCompile: true });
    slowCompile(parts).resolve(null);
    const upgrade = slowCompile(parts);
    await parts.loader.load(large, scope());
    return { ...parts, upgrade };
  }

  it("restarts a preempted upgrade, and a call keeps waiting for it", async () => {
    const parts = await startUpgrade();
    const waiting = parts.loader.upgradeOf(large, scope())();

    parts.upgrade.resolve(PREEMPTED);

    expect(await waiting).toBe(true);
    expect(baselineFlags(parts)).toEqual([true, false, false]);
    expect(parts.loader.upgradeOf(large, scope())).toBeNull();
  });

  it("stops waiting for an upgrade at the call's deadline", async () => {
    const { loader } = await startUpgrade();
    const waiting = refusal(loader.upgradeOf(large, scope(1_000))());

    await vi.advanceTimersByTimeAsync(1_000);

    expect(await waiting).toMatchObject({ code: "still-compiling" });
  });

  it("stops an upgrade from yielding when a call finds its baseline code evicted", async () => {
    const { compile, loader } = await startUpgrade();
    store.dropWhere(() => true);

    void loader.load(large, scope());

    expect(compile.mock.lastCall[3].yields()).toBe(false);
  });

  it("lets an upgrade yield for five minutes", async () => {
    const { compile } = await startUpgrade();
    const [, , , { yields }] = compile.mock.lastCall;

    await vi.advanceTimersByTimeAsync(299_000);
    expect(yields()).toBe(true);
    await vi.advanceTimersByTimeAsync(1_000);
    expect(yields()).toBe(false);
  });

  it.each([
    ["retries", "unavailable", 3],
    ["does not retry", "exhausted", 2],
  ])("%s an upgrade whose compiler was %s", async (_, kind, compiles) => {
    const { calls, upgrade } = await startUpgrade();

    upgrade.resolve({ kind, text: "no" });
    await vi.advanceTimersByTimeAsync(180_000);

    expect(calls().compiles).toBe(compiles);
  });

  it("stops retrying an upgrade whose compiler is always killed", async () => {
    const { calls, compile, upgrade } = await startUpgrade();
    const killed = {
      kind: "unavailable",
      text: "no",
      wasKilled: true,
    } as const;
    compile.mockResolvedValue(killed);

    upgrade.resolve(killed);
    await vi.advanceTimersByTimeAsync(24 * TEN_MINUTES_MS);

    // The baseline compile, the upgrade and three retries.
    expect(calls().compiles).toBe(5);
  });

  const onDisk = `/cache/${large.digest}.quick`;

  it("stores baseline code under a separate file name and HMAC when no optimized code is needed", async () => {
    const parts = setUp(0, {
      fastFirstCompile: true,
      baselineOnDisk: "enough",
    });

    await parts.loader.load(large, scope());
    await settle();

    expect(baselineFlags(parts)).toEqual([true]);
    expect(parts.load).toHaveBeenLastCalledWith({
      filePath: onDisk,
      digest: `${large.digest}.quick`,
    });
    expect(parts.sealed.has(onDisk)).toBe(true);
  });

  it("loads cached baseline code without compiling when no optimized code is needed", async () => {
    const parts = setUp(0, { baselineOnDisk: "enough" });
    parts.sealed.set(onDisk, "core");

    await parts.loader.load(large, scope());
    await settle();

    expect(baselineFlags(parts)).toEqual([]);
    expect(parts.counted).toEqual([
      "compiled miss",
      "loaded 1",
      "artifact hit",
    ]);
  });

  it("serves cached baseline code until optimized code replaces it", async () => {
    const parts = setUp(0, {
      fastFirstCompile: true,
      baselineOnDisk: "improved",
    });
    parts.sealed.set(onDisk, "core");
    const compile = slowCompile(parts);

    const first = await parts.loader.load(large, scope());
    await settle();
    expect(parts.sealed.has(onDisk)).toBe(true);
    compile.resolve(null);
    await settle();
    const second = await parts.loader.load(large, scope());

    expect(baselineFlags(parts)).toEqual([false]);
    expect(second.module).not.toBe(first.module);
    expect(parts.sealed.has(`/cache/${large.digest}`)).toBe(true);
    expect(parts.sealed.has(onDisk)).toBe(false);
  });

  it.each([
    { baselineOnDisk: "enough", fastFirstCompile: true },
    { baselineOnDisk: "improved", fastFirstCompile: false },
  ])(
    "neither loads nor compiles baseline code for a downloaded module when it is $baselineOnDisk",
    async (options) => {
      const parts = setUp(0, options);
      parts.sealed.set(onDisk, "core");

      await parts.loader.load({ ...large, repository: "a.test/fn" }, scope());
      await settle();

      expect(baselineFlags(parts)).toEqual([false]);
      expect(parts.load).not.toHaveBeenCalledWith(
        expect.objectContaining({ filePath: onDisk }),
      );
    },
  );

  it("ignores baseline code on disk by default", async () => {
    const parts = setUp(0, { fastFirstCompile: true });
    parts.sealed.set(onDisk, "core");

    await parts.loader.load(large, scope());
    await settle();

    expect(baselineFlags(parts)).toEqual([true, false]);
    expect(parts.load).not.toHaveBeenCalledWith(
      expect.objectContaining({ filePath: onDisk }),
    );
  });

  it("keeps the baseline code and logs a warning when the optimized compile fails", async () => {
    const parts = setUp(0, { fastFirstCompile: true });
    const failure: CompileFailure = { kind: "exhausted", text: "too large" };
    parts.compile
      .mockImplementationOnce((_module, _kind, path) => {
        parts.written.add(path);
        return Promise.resolve(null);
      })
      .mockResolvedValue(failure);

    await parts.loader.load(large, scope());
    await settle();
    await parts.loader.load(large, scope());

    expect(baselineFlags(parts)).toEqual([true, false]);
    expect(parts.lines.filter(({ level }) => level === "warn")).toEqual([
      {
        level: "warn",
        message: "optimized compile failed; keeping baseline code",
        fields: {
          digest: large.digest,
          reason: expect.stringContaining("too large") as string,
        },
      },
    ]);
  });
});

describe("engine/load/compiled-modules metrics", () => {
  it("counts a miss for the first load and a memory hit for the second", async () => {
    const parts = setUp();

    await parts.loader.load(m1, scope());
    await parts.loader.load(m1, scope());

    expect(parts.counted).toEqual([
      "compiled miss",
      "artifact miss",
      "loaded 1",
      "compiled hit",
    ]);
  });

  it("counts an artifact hit and the component's ABI version", async () => {
    const parts = setUp();
    parts.sealed.set(`/cache/${m1.digest}`, "component");

    await parts.loader.load(m1, scope());

    expect(parts.counted).toEqual([
      "compiled miss",
      "loaded 2",
      "artifact hit",
    ]);
  });

  it("counts an artifact hit even if the module then fails to link", async () => {
    const parts = setUp();
    parts.load.mockRejectedValueOnce(new Error("[invalid] unknown import"));

    await failure(parts.loader);

    expect(parts.counted).toEqual(["compiled miss", "artifact hit"]);
  });

  it.each(["stale", "unmappable", "io", "internal"])(
    "counts an artifact as stale when it fails to load with the code %j",
    async (code) => {
      const parts = setUp();
      parts.load.mockRejectedValueOnce(new Error(`[${code}] bad artifact`));

      await parts.loader.load(m1, scope());

      expect(parts.counted).toEqual([
        "compiled miss",
        "artifact stale",
        "loaded 1",
      ]);
    },
  );

  it("counts one artifact lookup for a shared load in which one caller's download fails", async () => {
    const parts = setUp();
    const download = deferred<ModuleFile>();
    const other = { ...m1, locate: () => download.promise };

    const first = parts.loader.load(other, scope());
    const second = parts.loader.load(m1, scope());
    download.reject(new LoaderError("registry-auth-failed", "401"));
    await Promise.all([first, second]);

    expect(parts.counted).toEqual([
      "compiled miss",
      "compiled miss",
      "artifact miss",
      "loaded 1",
    ]);
  });
});

describe("engine/load/compiled-modules single flight", () => {
  it("checks and compiles once for 100 concurrent callers", async () => {
    const parts = setUp();

    const leases = await Promise.all(
      Array.from({ length: 100 }, () => parts.loader.load(m1, scope())),
    );

    expect(parts.calls()).toMatchObject({ checks: 1, compiles: 1 });
    expect(new Set(leases.map(({ module }) => module)).size).toBe(1);
  });

  it("loads different digests concurrently", async () => {
    const parts = setUp();
    const slow = deferred<CompilerOutcome>();
    parts.check.mockReturnValueOnce(slow.promise);

    const first = parts.loader.load(m1, scope());
    await Promise.all(
      [2, 3].map((n) => parts.loader.load(moduleFile(n), scope())),
    );
    expect(store.size).toBe(2);
    slow.resolve(isCore);

    await first;
    expect(store.size).toBe(3);
  });

  it("reports a shared failure to each caller under that caller's module name", async () => {
    const parts = setUp();
    parts.check.mockResolvedValueOnce(noModule);

    const messages = await Promise.all(
      ["Path a.wasm", "Path b.wasm"].map((description) =>
        failure(parts.loader, moduleFile(1, { description })),
      ),
    );

    expect(messages).toEqual([
      "module-invalid: module Path a.wasm cannot be loaded: not a module",
      "module-invalid: module Path b.wasm cannot be loaded: not a module",
    ]);
    expect(parts.calls().checks).toBe(1);
  });
});

describe("engine/load/compiled-modules full store", () => {
  it("loads once for all waiting callers when every cached module is leased", async () => {
    const parts = setUp(1);
    const held = await parts.loader.load(m1, scope());

    const leases = await Promise.all(
      Array.from({ length: 10 }, () =>
        parts.loader.load(moduleFile(2), scope()),
      ),
    );

    expect(parts.calls()).toMatchObject({ checks: 2, compiles: 2 });
    const modules = new Set(leases.map(({ module }) => module as FakeModule));
    expect(modules.size).toBe(1);
    await settle();
    for (const { dispose } of modules) expect(dispose).not.toHaveBeenCalled();
    for (const lease of leases) lease.release();
    expect(store.size).toBe(1);
    expect(store.lease(m1.digest)?.module).toBe(held.module);
  });

  it("evicts a module that finishes compiling after its callers have stopped waiting", async () => {
    const parts = setUp(1);
    await parts.loader.load(m1, scope());
    const end = slowCompile(parts);
    const timedOut = refusal(parts.loader.load(moduleFile(2), scope(10)));
    await vi.advanceTimersByTimeAsync(10);
    await timedOut;

    end.resolve(null);
    await settle();
    await settle();

    expect(parts.sealed.has(`/cache/${digestOf(2)}`)).toBe(true);
    expect(store.size).toBe(1);
  });

  it("completes two concurrent loads that evict each other", async () => {
    const parts = setUp(1);

    const [a, b] = await Promise.all(
      [1, 2].map((n) => parts.loader.load(moduleFile(n), scope())),
    );

    expect(parts.calls().checks).toBe(2);
    expect(a?.module).not.toBe(b?.module);
  });
});

/** Load failures, and the error that the caller gets for each. */
const permanent = [
  {
    name: "the pre-check refuses the module",
    arrange: ({ check }: Parts) =>
      check.mockResolvedValueOnce({ kind: "refused", text: "no wasmfn_run" }),
    want: "module-invalid: module Path m1.wasm cannot be loaded: no wasmfn_run",
  },
  {
    name: "the pre-check crashes",
    arrange: ({ check }: Parts) =>
      check.mockResolvedValueOnce({
        kind: "exhausted",
        text: "it crashed the compiler (SIGSEGV)",
      }),
    want: "module-invalid: module Path m1.wasm cannot be loaded: it could not be checked: it crashed the compiler (SIGSEGV)",
  },
  {
    name: "the linker refuses the module",
    arrange: ({ load, sealed }: Parts) => {
      sealed.set(`/cache/${m1.digest}`, "core");
      load.mockRejectedValueOnce(new Error("[invalid] unknown import"));
    },
    want: "module-invalid: module Path m1.wasm cannot be loaded: unknown import",
  },
  {
    name: "the compiler refuses the module",
    arrange: ({ compile }: Parts) =>
      compile.mockResolvedValueOnce({ kind: "refused", text: "type mismatch" }),
    want: "module-invalid: module Path m1.wasm cannot be loaded: the compiler refused it: type mismatch",
  },
  {
    name: "the compiler exceeds its limits",
    arrange: ({ compile }: Parts) =>
      compile.mockResolvedValueOnce({
        kind: "exhausted",
        text: "it needs more than 23 CPU seconds",
      }),
    want: "compile-failed: module Path m1.wasm cannot be loaded: it could not be compiled: it needs more than 23 CPU seconds",
  },
  {
    name: "the fresh artifact cannot be mapped",
    arrange: ({ load }: Parts) =>
      load
        .mockRejectedValueOnce(new Error("[absent] none"))
        .mockRejectedValueOnce(new Error("[unmappable] permission denied")),
    want: "load-failed: module Path m1.wasm cannot be loaded: its compiled code cannot be mapped into memory",
  },
];

const transient = [
  {
    name: "the file changed",
    arrange: ({ check }: Parts) =>
      check.mockResolvedValueOnce({
        kind: "changed",
        text: "the file changed",
      }),
    want: "module-changed: module Path m1.wasm cannot be loaded: the file changed",
  },
  {
    name: "the file cannot be read",
    arrange: ({ check }: Parts) =>
      check.mockResolvedValueOnce({ kind: "io", text: "permission denied" }),
    want: "load-failed: module Path m1.wasm cannot be loaded: permission denied",
  },
  {
    name: "the check queue is full",
    arrange: ({ check }: Parts) =>
      check.mockResolvedValueOnce({
        kind: "unavailable",
        text: "queue full",
      }),
    want: "load-failed: module Path m1.wasm cannot be loaded: queue full",
  },
  {
    name: "the compiler throws an unexpected error",
    arrange: ({ check }: Parts) =>
      check.mockRejectedValueOnce(new Error("it broke")),
    want: RUNTIME_FAILED,
  },
  {
    name: "the file changed before the compile",
    arrange: ({ compile }: Parts) =>
      compile.mockResolvedValueOnce({ kind: "changed", text: "it changed" }),
    want: "module-changed: module Path m1.wasm cannot be loaded: it changed",
  },
  {
    name: "the compile queue is full",
    arrange: ({ compile }: Parts) =>
      compile.mockResolvedValueOnce({
        kind: "unavailable",
        text: "queue full",
      }),
    want: "load-failed: module Path m1.wasm cannot be loaded: queue full",
  },
  {
    name: "the compiler cannot read the module",
    arrange: ({ compile }: Parts) =>
      compile.mockResolvedValueOnce({ kind: "io", text: "cannot open it" }),
    want: "load-failed: module Path m1.wasm cannot be loaded: cannot open it",
  },
  {
    name: "the artifact cannot be written",
    arrange: ({ compile }: Parts) =>
      compile.mockResolvedValueOnce({ kind: "unwritable", text: "no space" }),
    want: "load-failed: module Path m1.wasm cannot be loaded: no space",
  },
  {
    name: "the artifact cannot be sealed in any directory",
    arrange: ({ seal }: Parts) =>
      seal
        .mockRejectedValueOnce(new Error("[io] no space left"))
        .mockRejectedValueOnce(new Error("[io] none here either")),
    want: "load-failed: module Path m1.wasm cannot be loaded: none here either",
  },
  {
    name: "the fallback directory cannot be created",
    arrange: ({ seal, fallBack }: Parts) => {
      seal.mockRejectedValueOnce(new Error("[io] no space"));
      fallBack.mockImplementationOnce(() => {
        throw new EngineError("load-failed", "cannot store artifacts: EROFS");
      });
    },
    want: "load-failed: module Path m1.wasm cannot be loaded: cannot store artifacts: EROFS",
  },
  {
    name: "an unexpected error quotes a temporary path",
    arrange: ({ seal, fallBack }: Parts) => {
      seal.mockRejectedValueOnce(new Error("[io] no space"));
      fallBack.mockImplementationOnce(() => {
        throw new Error("EIO: i/o error, open '/tmp/artifact-x7Gq2'");
      });
    },
    want: RUNTIME_FAILED,
  },
  {
    name: "the fresh artifact does not verify",
    arrange: ({ load }: Parts) =>
      load
        .mockRejectedValueOnce(new Error("[absent] none"))
        .mockRejectedValueOnce(new Error("[stale] wrong MAC"))
        .mockRejectedValueOnce(new Error("[stale] wrong MAC")),
    want: "load-failed: module Path m1.wasm cannot be loaded: the artifact that was just compiled does not verify",
  },
  {
    name: "the fresh artifact cannot be read",
    arrange: ({ load }: Parts) =>
      load
        .mockRejectedValueOnce(new Error("[absent] none"))
        .mockRejectedValueOnce(new Error("[io] too many open files")),
    want: "load-failed: module Path m1.wasm cannot be loaded: too many open files",
  },
];

describe("engine/load/compiled-modules failures", () => {
  it.each([...permanent, ...transient])(
    "reports the error code and reason when $name",
    async ({ arrange, want }) => {
      const parts = setUp();
      arrange(parts);

      expect(await failure(parts.loader)).toBe(want);

      expect(store.size).toBe(0);
    },
  );

  it.each(permanent)(
    "caches the failure by digest for ten minutes when $name",
    async ({ arrange, want }) => {
      const parts = setUp();
      arrange(parts);
      await failure(parts.loader);
      const before = parts.calls();

      await vi.advanceTimersByTimeAsync(TEN_MINUTES_MS - 1);
      const later = await failure(
        parts.loader,
        moduleFile(1, { description: "Path other.wasm" }),
      );

      expect(later).toBe(want.replace("m1.wasm", "other.wasm"));
      expect(parts.calls()).toEqual(before);
      await vi.advanceTimersByTimeAsync(2);
      await parts.loader.load(m1, scope());
      expect(parts.calls().loads).toBeGreaterThan(before.loads);
    },
  );

  it.each(transient)(
    "does not cache the failure when $name",
    async ({ arrange }) => {
      const parts = setUp();
      arrange(parts);
      await failure(parts.loader);

      const lease = await parts.loader.load(m1, scope());

      expect(lease.module.abi).toBe(1);
    },
  );

  it("does not apply a cached failure to other modules", async () => {
    const parts = setUp();
    parts.check.mockResolvedValueOnce(noModule);
    await failure(parts.loader);

    const lease = await parts.loader.load(moduleFile(2), scope());

    expect(lease.module.abi).toBe(1);
  });

  it("returns a cached failure, not still-compiling, to a caller whose deadline has passed", async () => {
    const parts = setUp();
    parts.check.mockResolvedValueOnce(noModule);
    await failure(parts.loader);

    const error = await refusal(parts.loader.load(m1, scope(-1)));

    expect(error.code).toBe("module-invalid");
  });
});

describe("engine/load/compiled-modules downloads", () => {
  /** A module whose download is controlled by the test. */
  function remote(
    locate: () => Promise<ModuleFile>,
    description = m1.description,
  ) {
    const { digest } = m1;
    return { digest, description, locate: vi.fn(locate) };
  }
  const locateLocally = () => m1.locate();
  const unreachable = new LoaderError(
    "registry-unreachable",
    "cannot resolve module: module Path m1.wasm: no response",
  );

  it("does not download a module that is cached in memory or on disk", async () => {
    const parts = setUp();
    parts.sealed.set(`/cache/${m1.digest}`, "core");
    const module = remote(() => Promise.reject(unreachable));

    const fromDisk = await parts.loader.load(module, scope());
    const fromMemory = await parts.loader.load(module, scope());

    expect(fromMemory.module).toBe(fromDisk.module);
    expect(module.locate).not.toHaveBeenCalled();
    expect(parts.calls()).toMatchObject({ checks: 0, compiles: 0, loads: 1 });
  });

  it("starts each caller's own download, and compiles once", async () => {
    const parts = setUp();
    const modules = Array.from({ length: 10 }, () => remote(locateLocally));

    await Promise.all(
      modules.map((module) => parts.loader.load(module, scope())),
    );

    for (const { locate } of modules) expect(locate).toHaveBeenCalledTimes(1);
    expect(parts.calls()).toMatchObject({ checks: 1, compiles: 1 });
  });

  it("rethrows a download error unchanged and does not cache it", async () => {
    const parts = setUp();
    const module = remote(() => Promise.reject(unreachable));

    await expect(parts.loader.load(module, scope())).rejects.toBe(unreachable);
    await expect(parts.loader.load(module, scope())).rejects.toBe(unreachable);

    expect(module.locate).toHaveBeenCalledTimes(2);
    module.locate.mockImplementation(locateLocally);
    expect((await parts.loader.load(module, scope())).module.abi).toBe(1);
  });

  it("uses the first download to finish, and starts none for callers that join later", async () => {
    const parts = setUp();
    const never = deferred<ModuleFile>();
    const slow = remote(() => never.promise);
    const quick = remote(locateLocally);
    const end = slowCompile(parts);

    const first = parts.loader.load(slow, scope());
    await settle();
    const second = parts.loader.load(quick, scope());
    await settle();
    const late = remote(locateLocally);
    const third = parts.loader.load(late, scope());
    end.resolve(null);

    // All callers share the result, because the digest is the same.
    for (const lease of await Promise.all([first, second, third]))
      expect(lease.module.abi).toBe(1);
    expect(late.locate).not.toHaveBeenCalled();
    expect(parts.calls()).toMatchObject({ checks: 1, compiles: 1 });
  });

  it("gives each caller its own download error", async () => {
    const parts = setUp();
    const errors = ["a", "b", "c"].map(
      (host) => new LoaderError("registry-auth-failed", `${host}: 401`),
    );
    const modules = errors.map((error) => remote(() => Promise.reject(error)));

    const outcomes = await Promise.allSettled(
      modules.map((module) => parts.loader.load(module, scope())),
    );

    expect(outcomes).toEqual(
      errors.map((reason) => ({ status: "rejected", reason })),
    );
    for (const { locate } of modules) expect(locate).toHaveBeenCalledTimes(1);
    expect(parts.calls().checks).toBe(0);
  });

  it("fails every caller when the module itself is invalid", async () => {
    const parts = setUp();
    parts.check.mockResolvedValueOnce(noModule);
    const other = remote(locateLocally, "Path b.wasm");

    const messages = await Promise.all([
      failure(parts.loader),
      refusal(parts.loader.load(other, scope())).then(({ code }) => code),
    ]);

    expect(messages[1]).toBe("module-invalid");
  });

  it("reports at the deadline whether the module is still downloading or compiling", async () => {
    const parts = setUp();
    const bytes = deferred<ModuleFile>();
    const end = slowCompile(parts);
    const module = remote(() => bytes.promise);

    const early = refusal(parts.loader.load(module, scope(2_000)));
    await vi.advanceTimersByTimeAsync(2_000);
    bytes.resolve(await m1.locate());
    await settle();
    const late = refusal(parts.loader.load(module, scope(1_000)));
    await vi.advanceTimersByTimeAsync(1_000);

    expect(await early).toMatchObject({
      code: "still-compiling",
      message:
        "module Path m1.wasm is still being fetched: the request's deadline passed, the download continues in the background",
      detail: "for 2 s so far",
    });
    expect(await late).toMatchObject({
      code: "still-compiling",
      message:
        "module Path m1.wasm is still compiling: the request's deadline passed, compilation continues in the background",
      detail: "for 1 s so far",
    });
    end.resolve(null);
    await settle();
    expect(store.size).toBe(1);
  });
});

describe("engine/load/compiled-modules fallback directory", () => {
  it("loads an artifact from the compiler's spare path without recompiling", async () => {
    const parts = setUp();
    parts.compile.mockImplementationOnce((_module, _kind, _path, extras) => {
      parts.written.add(extras?.sparePath ?? "");
      return Promise.resolve({ kind: "spared", text: "no space left" });
    });

    const lease = await parts.loader.load(m1, scope());

    expect(lease.module.abi).toBe(1);
    expect(parts.calls().compiles).toBe(1);
    expect([...parts.sealed.keys()]).toEqual([`/fallback/${m1.digest}`]);
  });

  it("still finds artifacts written before the fallback", async () => {
    const parts = setUp();
    parts.sealed.set(`/cache/${m1.digest}`, "core");
    parts.seal.mockRejectedValueOnce(new Error("[io] no space left"));
    await parts.loader.load(moduleFile(2), scope());

    await parts.loader.load(m1, scope());

    expect(parts.sealed.has(`/fallback/${digestOf(2)}`)).toBe(true);
    expect(parts.calls().checks).toBe(1);
  });

  it("recompiles into the fallback directory when sealing fails", async () => {
    const parts = setUp();
    parts.seal.mockRejectedValueOnce(new Error("[io] no space left"));

    const lease = await parts.loader.load(m1, scope());

    expect(lease.module.abi).toBe(1);
    expect([...parts.sealed.keys()]).toEqual([`/fallback/${m1.digest}`]);
    expect(parts.written.size).toBe(0);
  });

  it.each(["refused", "exhausted", "changed", "io", "unavailable"] as const)(
    "does not use the fallback directory when the compile fails as %j",
    async (kind) => {
      const parts = setUp();
      parts.compile.mockResolvedValueOnce({ kind, text: "bad" });

      await failure(parts.loader);

      expect(parts.fallBack).not.toHaveBeenCalled();
      expect(parts.calls().compiles).toBe(1);
    },
  );

  it("loads the module even if a temporary file cannot be removed", async () => {
    const parts = setUp();
    parts.discard.mockRejectedValueOnce(new Error("EROFS: read-only"));

    await parts.loader.load(m1, scope());

    expect(parts.lines).toContainEqual({
      level: "debug",
      message: "cannot remove a stale file",
      fields: expect.objectContaining({ reason: "EROFS: read-only" }),
    });
  });
});

describe("engine/load/compiled-modules deadlines and cancellation", () => {
  it("fails with still-compiling and the elapsed time, and continues the compile", async () => {
    const parts = setUp();
    const end = slowCompile(parts);

    const early = refusal(parts.loader.load(m1, scope(2_000)));
    await vi.advanceTimersByTimeAsync(7_000);
    const other = moduleFile(1, { description: "Path other.wasm" });
    const late = refusal(parts.loader.load(other, scope(3_000)));
    await vi.advanceTimersByTimeAsync(3_000);

    expect(await early).toMatchObject({
      code: "still-compiling",
      message: expect.stringContaining("m1.wasm is still compiling"),
      detail: "for 2 s so far",
    });
    expect(await late).toMatchObject({
      code: "still-compiling",
      message: expect.stringContaining("other.wasm is still compiling"),
      detail: "for 10 s so far",
    });
    const noDeadline = parts.loader.load(m1, scope());
    end.resolve(null);
    await noDeadline;
    await parts.loader.load(m1, scope());
    expect(parts.calls()).toMatchObject({ checks: 1, compiles: 1 });
  });

  it("fails a cancelled caller immediately while the others keep waiting", async () => {
    const parts = setUp();
    const end = slowCompile(parts);
    const caller = new AbortController();
    const cancelled = refusal(
      parts.loader.load(m1, scope(Infinity, caller.signal)),
    );
    const remaining = parts.loader.load(m1, scope());

    caller.abort();

    expect(await cancelled).toMatchObject({
      code: "run-cancelled",
      message: "module Path m1.wasm: cancelled while it was loaded",
    });
    end.resolve(null);
    expect((await remaining).module.abi).toBe(1);
    expect(parts.calls().compiles).toBe(1);
  });

  it.each([
    {
      name: "has already cancelled",
      make: () => scope(1_000, AbortSignal.abort()),
      want: "run-cancelled",
    },
    {
      name: "is already past its deadline",
      make: () => scope(-5),
      want: "still-compiling",
    },
  ])("starts the load even for a caller that $name", async ({ make, want }) => {
    const parts = setUp();
    const end = slowCompile(parts);

    const refused = refusal(parts.loader.load(m1, make()));
    await vi.advanceTimersByTimeAsync(1);
    expect((await refused).code).toBe(want);

    end.resolve(null);
    await settle();
    expect(store.size).toBe(1);
  });

  it("caches a failure that occurs after all callers have stopped waiting", async () => {
    const parts = setUp();
    const end = slowCompile(parts);
    const early = refusal(parts.loader.load(m1, scope(10)));
    await vi.advanceTimersByTimeAsync(10);
    await early;

    end.resolve({ kind: "exhausted", text: "too much" });
    await settle();

    expect(await failure(parts.loader)).toMatch(/^compile-failed: /);
    expect(parts.calls().compiles).toBe(1);
  });

  it("removes its abort listener and timer when the load ends", async () => {
    const parts = setUp();
    const end = slowCompile(parts);
    const { signal } = new AbortController();
    const loading = parts.loader.load(m1, scope(60_000, signal));
    await settle();
    expect(getEventListeners(signal, "abort")).toHaveLength(1);

    end.resolve(null);
    await loading;

    expect(getEventListeners(signal, "abort")).toHaveLength(0);
    store.close();
    expect(vi.getTimerCount()).toBe(0);
  });
});

describe("engine/load/compiled-modules precompiled code", () => {
  const code = {
    kind: "core",
    signedBy: CI,
    digest: digestOf(9),
    sizeBytes: 1,
    writeTo: () => Promise.resolve(),
  } as const;
  const found: PrecompiledLookup = {
    kind: "found",
    plain: code,
    snapshot: null,
  };
  const withCodeSearch = (findCode: () => Promise<PrecompiledLookup>) => ({
    ...m1,
    findCode: vi.fn(findCode),
  });

  it("finds code that is published after a failed compile within 30 s, and does not compile again", async () => {
    const parts = setUp(0, { trustsCi: true });
    parts.compile.mockResolvedValue({ kind: "over-budget", text: "too large" });
    const module = withCodeSearch(() =>
      Promise.resolve({ kind: "none", reason: "none was published" }),
    );
    for (const waitMs of [29_000, 1_000, 30_000]) {
      expect(await failure(parts.loader, module)).toContain("too large");
      await vi.advanceTimersByTimeAsync(waitMs);
    }
    module.findCode.mockResolvedValue(found);

    await parts.loader.load(module, scope());

    expect(module.findCode).toHaveBeenCalledTimes(3);
    expect(parts.calls()).toMatchObject({ compiles: 1 });
  });

  it("uses precompiled code without checking or compiling the module, and records a metric", async () => {
    const parts = setUp(0, { trustsCi: true });
    const module = withCodeSearch(() => Promise.resolve(found));

    await parts.loader.load(module, scope());

    expect(module.findCode.mock.calls).toEqual([[["v3", "v2"]]]);
    expect(parts.calls()).toMatchObject({ checks: 0, compiles: 0 });
    expect([...parts.sealed.keys()]).toEqual([
      `/cache/${m1.digest}.by-${"c".repeat(64)}`,
    ]);
    expect(parts.counted).toContain("code published");
  });

  it.each([
    [
      "there is no precompiled code",
      "compiled",
      { kind: "none", reason: "r" } as const,
    ],
    [
      "the precompiled code is refused",
      "refused",
      { kind: "refused", reason: "r" } as const,
    ],
    [
      "writing the precompiled code fails",
      "refused",
      {
        kind: "found",
        snapshot: null,
        plain: { ...code, writeTo: () => Promise.reject(new Error("gone")) },
      } as const,
    ],
  ])(
    "compiles locally when %s, and records the outcome %j",
    async (_name, as, search) => {
      const parts = setUp(0, { trustsCi: true });

      await parts.loader.load(
        withCodeSearch(() => Promise.resolve(search)),
        scope(),
      );

      expect(parts.calls()).toMatchObject({ checks: 1, compiles: 1 });
      expect(parts.counted).toContain(`code ${as}`);
    },
  );

  it("starts a local compile when the search for precompiled code takes more than a second", async () => {
    const parts = setUp(0, { trustsCi: true });
    const search = deferred<PrecompiledLookup>();
    const loaded = parts.loader.load(
      withCodeSearch(() => search.promise),
      scope(),
    );

    await vi.advanceTimersByTimeAsync(999);
    expect(parts.calls().checks).toBe(0);
    await vi.advanceTimersByTimeAsync(1);
    const lease = await loaded;
    search.resolve(found);
    await settle();

    expect(parts.calls().compiles).toBe(1);
    // Precompiled code that arrives late does not replace the compiled module.
    expect(store.lease(m1.digest)?.module).toBe(lease.module);
  });

  /** Starts a load whose download runs until the test ends it, or it is cancelled. */
  async function startDownload(parts: Parts, searchMs = 0, locateMs = 0) {
    const after = (ms: number) =>
      new Promise((resolve) => setTimeout(resolve, ms));
    const end = deferred<undefined>();
    const writeTo = vi.fn((_path: string, { signal }: CodeDownload) => {
      signal.addEventListener("abort", () => end.reject(new Error("aborted")));
      return end.promise;
    });
    const module = {
      ...m1,
      findCode: () =>
        after(searchMs).then(() => ({ ...found, plain: { ...code, writeTo } })),
      locate: () => after(locateMs).then(() => m1),
    };
    const loaded = parts.loader.load(module, scope());
    await vi.advanceTimersByTimeAsync(searchMs);
    const download = writeTo.mock.calls[0][1];
    async function receive(bytesPerSecond: number, seconds: number) {
      for (let second = 0; second < seconds; second++) {
        download.onData(bytesPerSecond);
        await vi.advanceTimersByTimeAsync(1_000);
      }
    }
    async function finish() {
      end.resolve(undefined);
      await settle();
    }
    return { loaded, download, receive, finish };
  }

  it.each([
    ["a fast search", 0],
    ["a slow search", 1_500],
  ])(
    "starts no compile while the download makes good progress, after %s",
    async (_name, searchMs) => {
      const parts = setUp(0, { trustsCi: true });
      const { loaded, download, receive, finish } = await startDownload(
        parts,
        searchMs,
        1_000,
      );

      await receive(1e6, 30);
      download.onComplete();
      await receive(0, 10);
      await finish();
      await loaded;

      expect(parts.calls()).toMatchObject({ checks: 0, compiles: 0 });
    },
  );

  it.each([
    ["is slow", 0.9e6, 4],
    ["never ends", 2e6, 46],
  ])(
    "compiles locally and cancels a download that %s",
    async (_name, rate, seconds) => {
      const parts = setUp(0, { trustsCi: true });
      const { loaded, download, receive } = await startDownload(parts);

      await receive(rate, seconds);
      await loaded;

      expect(download.signal.aborted).toBe(true);
      expect(parts.counted).toContain("code compiled");
      expect(parts.lines.map(({ level }) => level)).not.toContain("warn");
    },
  );

  it("cancels the compile when the download wins, and discards its late result", async () => {
    const parts = setUp(0, { trustsCi: true });
    const compile = slowCompile(parts);
    const { loaded, receive, finish } = await startDownload(parts);
    await receive(0, 4);

    await finish();
    const { module } = await loaded;
    compile.resolve(null);
    await settle();

    expect(parts.compile.mock.calls[0][3].signal.aborted).toBe(true);
    expect(store.lease(m1.digest)?.module).toBe(module);
  });

  it("uses precompiled code that arrives late when the local compile fails", async () => {
    const parts = setUp(0, { trustsCi: true });
    parts.check.mockResolvedValueOnce(noModule);
    const search = deferred<PrecompiledLookup>();
    const loaded = parts.loader.load(
      withCodeSearch(() => search.promise),
      scope(),
    );

    await vi.advanceTimersByTimeAsync(3_000);
    search.resolve(found);

    expect((await loaded).module.abi).toBe(1);
  });
});
