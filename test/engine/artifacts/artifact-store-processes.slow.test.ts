import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { basename, join } from "node:path";
import { fileURLToPath } from "node:url";

import pLimit from "p-limit";
import {
  afterAll,
  beforeAll,
  describe,
  expect,
  it,
  onTestFinished,
  vi,
} from "vitest";

import { openArtifactStore } from "../../../src/engine/artifacts/artifact-store.js";
import type { ModuleFile } from "../../../src/common/ports.js";
import {
  artifactPaths,
  clock,
  createLogCollector,
  messages,
  startEngine,
  writeModule,
  type TestEngineOptions,
} from "../../support/engine.js";
import { guest } from "../../support/guests.js";
import { slowModule } from "../../support/hostile-modules.js";
import { recordingMetrics } from "../../function/fixtures.js";
import {
  killPrograms,
  runProgram,
  runUntilStopped,
  startProgram,
  stateOf,
} from "../../loader/store/stopping-program.js";
import type { ArtifactJob, ArtifactStop } from "./artifact-process.js";
import { tempDir } from "../../support/harness/workspace.js";

const PROGRAM = fileURLToPath(new URL("artifact-process.ts", import.meta.url));
const KEY = "hunter2 one".padEnd(32);
const OTHER_KEY = "hunter2 other".padEnd(32);
const HOUR_MS = 3_600_000;
const TRAILER_BYTES = 48;
/** Matches the number of CPU cores. */
const CONCURRENCY = 2;
const WAIT_TIMEOUT_MS = 25_000;

let root: string;
let bytes: Uint8Array;
let module: ModuleFile;
/** The size of the compiler's output, without the HMAC trailer. */
let compiledBytes: number;
/** The engine's compatibility hash. */
let hash: string;

beforeAll(async () => {
  root = tempDir();
  bytes = await guest("v1/hello");
  module = await writeModule(root, "Path hello.wasm", bytes);
  const { run, files } = cache("whole");
  expect(await run(null)).toEqual({ abi: 1, warnings: [] });
  const [artifact] = await files();
  compiledBytes = (artifact?.sizeBytes ?? 0) - TRAILER_BYTES;
  hash = basename(join(artifact?.path ?? "", ".."));
});
afterAll(() => {
  killPrograms();
});

/** A cache directory, with helpers that operate on it. */
function cache(name: string) {
  const cacheDir = join(root, name, "cache");
  const jobOf = (stop: ArtifactStop | null): ArtifactJob => {
    return { cacheDir, key: KEY, module, stop };
  };
  return {
    cacheDir,
    artifactPath: () =>
      join(cacheDir, "compiled", hash, module.digest.replace(":", "-")),
    run: (stop: ArtifactStop | null) => runProgram(PROGRAM, jobOf(stop)),
    runUntil: (stop: ArtifactStop) => runUntilStopped(PROGRAM, jobOf(stop)),
    files: () => filesIn(cacheDir),
    call: (options: TestEngineOptions = {}) =>
      callOnce({ cacheDir, artifactKey: Buffer.from(KEY), ...options }),
    /** Runs the startup sweep of a process that starts `laterMs` from now. */
    sweep: (laterMs = 0) => {
      const { logger } = createLogCollector();
      const later = { ...clock, nowMs: () => clock.nowMs() + laterMs };
      openArtifactStore(cacheDir, hash, false, later, logger).close();
    },
  };
}

async function filesIn(cacheDir: string) {
  const exists = existsSync(join(cacheDir, "compiled"));
  const paths = exists ? await artifactPaths(cacheDir) : [];
  return paths.map((path) => ({
    kind: basename(path).startsWith(".tmp-") ? "leftover" : "artifact",
    path,
    sizeBytes: statSync(path).size,
  }));
}

/** Starts an engine, calls the guest once and closes the engine. */
async function callOnce(options: TestEngineOptions) {
  const metrics = recordingMetrics();
  const engine = await startEngine({ ...options, metrics });
  try {
    return {
      results: messages(await engine.call(bytes)),
      found: metrics.counted.filter((line) => line.startsWith("artifact ")),
      compiles: engine.compiles(),
      warnings: engine.lines.filter(({ level }) => level === "warn"),
    };
  } finally {
    await engine.close();
  }
}

const results = ["hello world"];
const reused = { results, found: ["artifact hit"], compiles: 0, warnings: [] };
const fresh = { results, found: ["artifact miss"], compiles: 1, warnings: [] };
const recompiled = {
  results,
  found: ["artifact stale"],
  compiles: 1,
  warnings: [],
};

interface Stopped {
  readonly name: string;
  readonly stop: ArtifactStop;
  /** The sizes of the files left behind, in bytes. */
  readonly left: () => readonly number[];
}

const half = 4096;
const UNNAMED: readonly Stopped[] = [
  {
    name: "the compiler has created an empty file",
    stop: { kind: "half-compiled", sizeBytes: 0 },
    left: () => [0],
  },
  {
    name: "the compiler has written part of its output",
    stop: { kind: "half-compiled", sizeBytes: half },
    left: () => [half],
  },
  {
    name: "the compiler has written all of its output",
    stop: { kind: "compiled" },
    left: () => [compiledBytes],
  },
  {
    name: "part of the seal is written",
    stop: { kind: "half-sealed", trailerBytes: 20 },
    left: () => [compiledBytes + 20],
  },
];
const STOPS: readonly Stopped[] = [
  ...[0, 1, 2].map((at) => ({
    name: `${at} of the cache directories exist`,
    stop: { kind: "directory" as const, at },
    left: () => [],
  })),
  ...UNNAMED,
  {
    name: "the seal is written",
    stop: { kind: "sealed" },
    left: () => [compiledBytes + TRAILER_BYTES],
  },
];

describe("engine/artifacts/artifact-store after a process was killed", () => {
  /** The contents of the files left behind, by test case name. */
  const leftBehind = new Map<string, Buffer>();

  beforeAll(async () => {
    const limit = pLimit(CONCURRENCY);
    await Promise.all(
      STOPS.map(({ name, stop }) =>
        limit(async () => {
          const { runUntil, files } = cache(name);
          const stopped = await runUntil(stop);
          await stopped.kill();
          for (const { path } of await files())
            leftBehind.set(name, readFileSync(path));
        }),
      ),
    );
  });

  it.each(STOPS)(
    "ignores the partial file and recompiles if the process was killed when $name",
    async ({ name, left }) => {
      const { files, call, sweep } = cache(name);
      const leftovers = async () =>
        (await files()).filter(({ kind }) => kind === "leftover");
      const sizes = (await files()).map(({ sizeBytes }) => sizeBytes);
      expect(sizes).toEqual(left());

      expect(await call()).toEqual(fresh);
      expect(await call()).toEqual(reused);

      // Temporary files are kept for an hour, because another process may still be writing them.
      expect(await leftovers()).toHaveLength(left().length);
      sweep(HOUR_MS + 1000);
      expect(await leftovers()).toEqual([]);
      expect(await call()).toEqual(reused);
    },
  );

  it("reuses the artifact if the process was killed after the rename", async () => {
    const { runUntil, files, call } = cache("renamed");
    const stopped = await runUntil({ kind: "renamed" });
    await stopped.kill();
    expect(await files()).toMatchObject([{ kind: "artifact" }]);

    expect(await call()).toEqual(reused);
  });

  it.each(
    UNNAMED.flatMap(({ name }) => [
      { name, trust: "a key", options: {} },
      {
        name,
        trust: "--trust-cache-dir",
        options: { artifactKey: null, trustCacheDir: true },
      },
    ]),
  )(
    "with $trust, rejects a partial file at the artifact's path from a process killed when $name",
    async ({ name, trust, options }) => {
      const { artifactPath, call } = cache(`${name} ${trust}`);
      mkdirSync(join(artifactPath(), ".."), { recursive: true, mode: 0o700 });
      const content = leftBehind.get(name);
      expect(content).toBeDefined();
      writeFileSync(artifactPath(), content ?? "", { mode: 0o600 });

      expect(await call(options)).toEqual(recompiled);
      expect(await call(options)).toEqual(reused);
    },
  );

  it("the compiler child exits with its parent and leaves no files", async () => {
    const { cacheDir, files, call } = cache("compiling");
    const slow = await writeModule(
      root,
      "Path slow.wasm",
      slowModule(2_000_000),
    );
    const server = startProgram(PROGRAM, {
      cacheDir,
      key: KEY,
      module: slow,
      stop: null,
    } satisfies ArtifactJob);
    const compiler = await vi.waitUntil(() => compilerOf(server.pid), {
      timeout: WAIT_TIMEOUT_MS,
      interval: 10,
    });
    process.kill(compiler, "SIGSTOP");
    onTestFinished(() => {
      if (stateOf(compiler) === "T") process.kill(compiler, "SIGKILL");
    });

    await server.kill();

    await vi.waitUntil(() => "ZX".includes(stateOf(compiler)), {
      timeout: WAIT_TIMEOUT_MS,
      interval: 10,
    });
    expect(await files()).toEqual([]);
    expect(await call()).toEqual(fresh);
  });
});

describe("engine/artifacts/artifact-store with two concurrent processes", () => {
  it.each([
    {
      name: "is about to create the cache directory",
      stop: { kind: "directory", at: 0 },
      want: fresh,
    },
    {
      name: "has compiled but not sealed it",
      stop: { kind: "compiled" },
      want: fresh,
    },
    {
      name: "has renamed the artifact",
      stop: { kind: "renamed" },
      want: reused,
    },
  ] as const)(
    "both processes load the module when one pauses after it $name",
    async ({ name, stop, want }) => {
      const { runUntil, files, call } = cache(`one ${name}`);
      const slow = await runUntil(stop);

      expect(await call()).toEqual(want);
      expect(await slow.resume()).toEqual({ abi: 1, warnings: [] });

      expect(await files()).toMatchObject([{ kind: "artifact" }]);
      expect(await call()).toEqual(reused);
    },
  );

  it("falls back to a temporary directory when one process's cleanup deletes the other's temporary file", async () => {
    const { runUntil, files, call, sweep } = cache("swept");
    const suspended = await runUntil({ kind: "compiled" });
    sweep();
    expect(await files()).toMatchObject([{ kind: "leftover" }]);

    sweep(HOUR_MS + 1000);
    expect(await files()).toEqual([]);

    const fallbackWarning = expect.stringContaining(
      "a temporary one",
    ) as string;
    expect(await suspended.resume()).toEqual({
      abi: 1,
      warnings: [fallbackWarning],
    });
    // The process moves the artifact back to the cache when it ends.
    expect(await files()).toHaveLength(1);
    expect(await call()).toEqual(reused);
  });

  it("both processes load the module when they have different artifact keys", async () => {
    const { runUntil, files, call } = cache("keys");
    const slow = await runUntil({ kind: "renamed" });

    expect(await call({ artifactKey: Buffer.from(OTHER_KEY) })).toEqual(
      recompiled,
    );
    expect(await slow.resume()).toEqual({ abi: 1, warnings: [] });

    expect(await files()).toMatchObject([{ kind: "artifact" }]);
  });
});

/**
 * Finds the compiler child of `server` once it has set its resource limits. By then it has also set
 * its parent-death signal.
 */
function compilerOf(server: number): number | undefined {
  return readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name))
    .map(Number)
    .find((pid) => {
      const read = (name: string) =>
        readFileSync(`/proc/${pid}/${name}`, "utf8");
      try {
        return (
          new RegExp(`^PPid:\\s+${server}$`, "m").test(read("status")) &&
          read("cmdline").includes('"compile"') &&
          /^Max cpu time +\d/m.test(read("limits"))
        );
      } catch {
        return false;
      }
    });
}
