import { execFileSync } from "node:child_process";
import {
  copyFile,
  mkdir,
  readdir,
  readFile,
  rename,
  rm,
  stat,
  symlink,
  truncate,
  writeFile,
} from "node:fs/promises";
import { join } from "node:path";

import { afterEach, beforeEach, describe, expect, it } from "vitest";

import type { ModuleHandle } from "../../../src/common/ports.js";
import { EngineError } from "../../../src/engine/index.js";
import { WORKLOADS } from "../../../src/runtime/profiles.js";
import { pauseCompiler } from "../../support/compiler-process.js";
import {
  messages,
  MiB,
  refusal,
  scope,
  startEngine,
  type TestEngine,
  type TestEngineOptions,
} from "../../support/engine.js";
import { assembleText, guest, guestNames } from "../../support/guests.js";
import {
  INTERPRETER_FUNCTIONS,
  interpreterModule,
  padded,
} from "../../support/interpreter-module.js";
import { tempDir } from "../../support/harness/workspace.js";

/** Some unchanged functions miss the cache because of a Cranelift bug; see decision 0014. */
const MOST_FUNCTIONS = INTERPRETER_FUNCTIONS * 0.6;
const TEAM_A = "registry.example.org/team-a/fn";
const TEAM_B = "registry.example.org/team-b/fn";
const LOCAL_FILE = undefined;
const KEY = Buffer.from("hunter2".padEnd(32, "a"));
const OTHER_KEY = Buffer.from("hunter2".padEnd(32, "b"));

let cacheDir: string;
const engines: TestEngine[] = [];

beforeEach(() => {
  cacheDir = tempDir();
});
afterEach(async () => {
  for (const engine of engines.splice(0)) await engine.close();
});

async function start(options: TestEngineOptions = {}) {
  const engine = await startEngine({
    cacheDir,
    artifactKey: KEY,
    incrementalCompile: true,
    ...options,
  });
  engines.push(engine);
  return engine;
}

async function publish(
  engine: TestEngine,
  bytes: Uint8Array,
  repository?: string,
): Promise<ModuleHandle> {
  const module = await engine.write(bytes);
  return repository === undefined ? module : { ...module, repository };
}

async function call(engine: TestEngine, module: ModuleHandle) {
  const lease = await engine.engine.load(module, scope());
  try {
    return messages(await engine.run(lease));
  } finally {
    lease.release();
  }
}

/**
 * Runs one version of the module, checks its response, and returns the cache hits and misses of the
 * last compile.
 */
async function run(
  engine: TestEngine,
  script: string,
  repository?: string,
  interpreter = "a",
) {
  const bytes = await interpreterModule(script, interpreter);
  const module = await publish(engine, bytes, repository);
  expect(await call(engine, module)).toEqual([`${script} ${interpreter}`]);
  return lastCompile(engine);
}

function lastCompile({ lines }: TestEngine) {
  const { fields } =
    lines.findLast(({ message }) => message === "compiled") ?? {};
  return {
    hits: fields?.["incrementalHits"],
    misses: fields?.["incrementalMisses"],
  };
}

async function cacheFiles({ engine: { compiledDir } }: TestEngine) {
  const names = await readdir(compiledDir);
  return names
    .filter((name) => name.endsWith(".incremental"))
    .map((name) => join(compiledDir, name));
}

async function onlyCacheFile(engine: TestEngine) {
  const files = await cacheFiles(engine);
  expect(files).toHaveLength(1);
  return files[0] ?? "";
}

async function flipByte(path: string, position: number) {
  const bytes = await readFile(path);
  const at = position < 0 ? bytes.length + position : position;
  bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at);
  await writeFile(path, bytes);
}

describe.each([
  { compiler: "Cranelift", options: {}, entries: MOST_FUNCTIONS },
  { compiler: "Winch", options: WORKLOADS.fewRuns, entries: 1 },
])("incremental compilation with $compiler", ({ options, entries }) => {
  const reused = {
    hits: expect.toSatisfy((hits: number) => hits >= entries) as unknown,
  };

  it("reuses the code of an earlier version of a local file, also in a new process", async () => {
    const engine = await start(options);

    expect(await run(engine, "one")).toMatchObject({ hits: 0 });
    expect(await run(engine, "second")).toMatchObject(reused);
    expect(await run(await start(options), "the third")).toMatchObject(reused);
  });

  it("starts every run of reused code with fresh state", async () => {
    const engine = await start(options);
    await run(engine, "one");

    await run(engine, "second");
    await run(engine, "second");

    expect(engine.compiles()).toBe(2);
  });

  it.each([false, true])(
    "ignores a cache file sealed with another key when trustCacheDir is %s",
    async (trustCacheDir) => {
      await run(await start(options), "one");
      const other = await start({
        ...options,
        artifactKey: OTHER_KEY,
        trustCacheDir,
      });

      expect(await run(other, "second")).toMatchObject({ hits: 0 });
    },
  );

  it.each<[string, (path: string) => Promise<unknown>]>([
    ["a changed index hash", (path) => flipByte(path, 0)],
    ["a changed HMAC", (path) => flipByte(path, 40)],
    ["a changed index", (path) => flipByte(path, -20)],
    ["a changed entry count", (path) => flipByte(path, -1)],
    [
      "changed code under an intact index",
      async (path) => {
        const bytes = await readFile(path);
        const indexBytes = 4 + 68 * bytes.readUInt32LE(bytes.length - 4);
        await writeFile(path, bytes.fill(0xcc, 64, bytes.length - indexBytes));
      },
    ],
    ["a truncated file", (path) => truncate(path, 1000)],
    ["an empty file", (path) => truncate(path, 0)],
    ["an oversized file", (path) => truncate(path, 257 * MiB)],
    [
      "a symbolic link",
      async (path) => {
        await rename(path, `${path}.moved`);
        await symlink(`${path}.moved`, path);
      },
    ],
    [
      "a FIFO",
      async (path) => {
        await rm(path);
        execFileSync("mkfifo", [path]);
      },
    ],
  ])(
    "ignores and rebuilds the cache file when it finds %s",
    async (_, damage) => {
      const engine = await start(options);
      await run(engine, "one");
      await damage(await onlyCacheFile(engine));

      expect(await run(engine, "second")).toMatchObject({ hits: 0 });
      expect(await run(engine, "the third")).toMatchObject(reused);
    },
  );

  it("compiles and leaves no temporary file when the cache file cannot be stored", async () => {
    const engine = await start(options);
    await run(engine, "one");
    const path = await onlyCacheFile(engine);
    await rm(path);
    await mkdir(path);

    expect(await run(engine, "second")).toMatchObject({ hits: 0 });
    const names = await readdir(engine.engine.compiledDir);
    expect(names.filter((name) => name.startsWith(".tmp-"))).toEqual([]);
  });

  it("compiles when the cache directory cannot be written", async () => {
    const engine = await start(options);
    await rm(engine.engine.compiledDir, { recursive: true });

    expect(await run(engine, "one")).toMatchObject({ hits: 0 });
  });

  it("does not grow the cache file with the number of versions", async () => {
    const engine = await start(options);
    await run(engine, "v");
    const { size } = await stat(await onlyCacheFile(engine));

    for (let version = 2; version <= 6; version++)
      await run(engine, "v".repeat(version));

    const last = await stat(await onlyCacheFile(engine));
    expect(last.size).toBeLessThan(size * 1.05);
  });

  it("keeps cache files for the three most recently used interpreters", async () => {
    const engine = await start(options);
    for (const interpreter of "abc")
      await run(engine, "one", LOCAL_FILE, interpreter);
    expect(await run(engine, "two", LOCAL_FILE, "a")).toMatchObject(reused);

    await run(engine, "one", LOCAL_FILE, "d");

    expect(await cacheFiles(engine)).toHaveLength(3);
    for (const interpreter of "acd")
      expect(await run(engine, "six", LOCAL_FILE, interpreter)).toMatchObject(
        reused,
      );
    expect(await run(engine, "six", LOCAL_FILE, "b")).not.toMatchObject(reused);
  });

  it("is not used for small modules, for Go modules or when disabled", async () => {
    const engine = await start({ ...options, snapshots: false });
    const ofGo = await assembleText(`(module
      (@producers (language "Go" "go1.24"))
      (memory (export "memory") 1)
      (func (export "_initialize"))
      (func (export "wasmfn_alloc") (param i32) (result i32) (i32.const 1024))
      (func (export "wasmfn_run") (param i32 i32) (result i64) (i64.const 0)))`);
    const disabled = await start({ ...options, incrementalCompile: false });

    await engine.call("v2/hello");
    await engine.call(padded(ofGo));
    await run(disabled, "one");

    expect(engine.compiles() + disabled.compiles()).toBe(3);
    expect(await cacheFiles(engine)).toEqual([]);
  });
});

describe("incremental compilation", () => {
  it("reuses the code of an earlier version from a repository, also in a new process", async () => {
    const engine = await start();
    await run(engine, "one", TEAM_A);

    const second = await run(engine, "second", TEAM_A);
    const third = await run(await start(), "the third", TEAM_A);

    expect(second.hits).toBeGreaterThanOrEqual(MOST_FUNCTIONS);
    expect(third.hits).toBeGreaterThanOrEqual(MOST_FUNCTIONS);
  });

  it("shares no cache entries between repositories and local files", async () => {
    const engine = await start();
    await run(engine, "one", TEAM_A);

    expect(await run(engine, "two", TEAM_B)).toMatchObject({ hits: 0 });
    expect(await run(engine, "three")).toMatchObject({ hits: 0 });
  });

  it("runs an artifact built from reused code only for its own repository", async () => {
    const engine = await start();
    await run(engine, "one", TEAM_A);
    await run(engine, "second", TEAM_A);
    await run(engine, "third", TEAM_A);
    const restarted = await start();

    await run(restarted, "third", TEAM_A);
    expect(restarted.compiles()).toBe(0);

    expect(await run(restarted, "third", TEAM_B)).toMatchObject({ hits: 0 });
    expect(await run(engine, "second")).toMatchObject({ hits: 0 });
  });

  it("compiles once per repository when two repositories request the same digest concurrently", async () => {
    const engine = await start();
    await run(engine, "one", TEAM_A);

    await Promise.all([
      run(engine, "second", TEAM_A),
      run(engine, "second", TEAM_A),
    ]);
    expect(engine.compiles()).toBe(2);

    const bytes = await interpreterModule("third");
    const ofA = await publish(engine, bytes, TEAM_A);
    const ofB = { ...ofA, repository: TEAM_B };
    const responses = await Promise.all([call(engine, ofA), call(engine, ofB)]);

    expect(responses).toEqual([["third a"], ["third a"]]);
    expect(engine.compiles()).toBe(4);
    expect(lastCompile(engine)).toMatchObject({ hits: 0 });
  });

  it("writes no cache file for a repository when another repository supplied the module's bytes", async () => {
    const engine = await start();
    const ofA = await publish(engine, await interpreterModule("one"), TEAM_A);
    const claimed = {
      ...ofA,
      repository: TEAM_B,
      locate: () => Promise.reject(new Error("not found")),
    };

    await Promise.all([call(engine, claimed), call(engine, ofA)]);

    expect(await cacheFiles(engine)).toEqual([]);
  });

  it("ignores a cache file that was copied from another repository's scope", async () => {
    const engine = await start();
    await run(engine, "one", TEAM_B, "b");
    const ofB = await onlyCacheFile(engine);
    await run(engine, "one", TEAM_A);
    const ofA = (await cacheFiles(engine)).find((path) => path !== ofB);
    await copyFile(ofA ?? "", ofB);

    expect(await run(engine, "second", TEAM_B)).toMatchObject({ hits: 0 });
  });

  it("shares an artifact by digest when its compile had no cache entries to reuse", async () => {
    const engine = await start();
    await run(engine, "one", TEAM_A);

    await run(engine, "one", TEAM_B);
    const restarted = await start({ incrementalCompile: false });
    await run(restarted, "one", TEAM_B);

    expect(engine.compiles() + restarted.compiles()).toBe(1);
  });

  it("does not run a repository-scoped artifact that was renamed to the shared file name", async () => {
    const engine = await start();
    await run(engine, "one", TEAM_A);
    await run(engine, "second", TEAM_A);
    const { compiledDir } = engine.engine;
    const scoped = (await readdir(compiledDir)).find((name) =>
      /\.[0-9a-f]{64}$/u.test(name),
    );
    const path = join(compiledDir, scoped ?? "");
    await rename(path, path.slice(0, path.lastIndexOf(".")));

    expect(await run(engine, "second", TEAM_B)).toMatchObject({ hits: 0 });
  });

  it("uses the artifacts of a cache directory that predates the incremental cache", async () => {
    await run(await start({ incrementalCompile: false }), "one", TEAM_A);
    const engine = await start();

    await run(engine, "one", TEAM_A);

    expect(engine.compileAttempts()).toBe(0);
  });

  it("keeps its cache entries and leaves no temporary file when the compiler crashes", async () => {
    const engine = await start();
    await run(engine, "one", TEAM_A);
    const bytes = await interpreterModule("crash", "a");
    const module = await publish(engine, bytes, TEAM_A);

    const failed = refusal(engine.engine.load(module, scope()));
    process.kill(await pauseCompiler(), "SIGKILL");
    await failed;

    for (const name of await readdir(engine.engine.compiledDir))
      expect(name).toMatch(
        /^sha256-[0-9a-f]{64}(\.snapshot|\..*\.incremental)?$/u,
      );
    const { hits } = await run(engine, "second", TEAM_A);
    expect(hits).toBeGreaterThan(MOST_FUNCTIONS);
  });

  it("caches the failure of a compile that reused code only for the same repository", async () => {
    const engine = await start();
    await run(engine, "one", TEAM_A);
    const invalid = padded(await guest("v2/import-wasi-signature"));
    const ofA = await publish(engine, invalid, TEAM_A);

    await refusal(engine.engine.load(ofA, scope()));
    await refusal(engine.engine.load(ofA, scope()));
    expect(engine.compileAttempts()).toBe(2);

    await refusal(engine.engine.load({ ...ofA, repository: TEAM_B }, scope()));
    expect(engine.compileAttempts()).toBe(3);
  });

  it("replaces baseline code with optimized code for every version of a module", async () => {
    const engine = await start({ fastFirstCompile: true });
    const loads = () =>
      engine.lines.filter(({ message }) => message === "module loaded").length;

    for (const [index, script] of ["one", "second"].entries()) {
      await run(engine, script, TEAM_A);
      await expect.poll(loads).toBe(2 * (index + 1));
      const module = await publish(
        engine,
        await interpreterModule(script),
        TEAM_A,
      );
      const lease = await engine.engine.load(module, scope());
      // Winch code never runs in the memory pool.
      expect(lease).toHaveProperty("module.pooled", true);
      lease.release();
    }

    expect(lastCompile(engine).hits).toBeGreaterThanOrEqual(MOST_FUNCTIONS);
  });

  it("gives the same result whether or not the compiler splits a component", async () => {
    const split = await start(WORKLOADS.fewRuns);
    const whole = await startEngine(WORKLOADS.fewRuns);
    engines.push(whole);
    const names = guestNames().filter(
      (name) =>
        /^(?:v2|p2|p3)\//u.test(name) &&
        !/loop|spin|ever|sleep|mb$|amplify|huge|random|clock/u.test(name),
    );
    const outcomeIn = (engine: TestEngine, bytes: Uint8Array) =>
      engine
        .call(bytes, { timeoutMs: 2_000, deadlineMs: 5_000 })
        .catch((thrown: unknown) => {
          if (thrown instanceof EngineError) return thrown.message;
          throw thrown;
        });

    for (const name of names) {
      const bytes = padded(await guest(name));
      const [actual, expected] = await Promise.all([
        outcomeIn(split, bytes),
        outcomeIn(whole, bytes),
      ]);
      expect(actual, name).toEqual(expected);
    }

    const wereSplit = split.lines.filter(
      ({ fields }) => fields["incrementalMisses"] === 1,
    );
    expect(wereSplit.length).toBeGreaterThan(10);
  });
});
