import { execFile } from "node:child_process";
import { appendFile, copyFile, readFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";

import {
  type Bench,
  BIG_TIMEOUT,
  type Case,
  EXAMPLE_CONFIG,
  FIRST_CALL_MS,
  requestFile,
} from "../bench.js";
import type { Guest } from "../guests.js";
import { requireAllOk } from "../load-client.js";
import {
  startFunction,
  withServers,
} from "../../test/support/harness/server.js";
import { childCpuUs } from "../process-usage.js";
import { formatRatio, formatUs, checkTarget, type Row } from "../table.js";

const PROGRAM = join(import.meta.dirname, "../../dist/main.js");
const run = promisify(execFile);

interface Edit {
  readonly language: string;
  readonly file: string;
  /** Appended to `file`. It grows the module's heap, as a real edit may. */
  readonly code: string;
}

interface Cost {
  readonly wallUs: number;
  readonly cpuUs: number;
}

const EDITS: readonly Edit[] = [
  {
    language: "typescript",
    file: "src/function.ts",
    code: "Object.assign(globalThis, { table: Array.from({ length: 5000 }, (_, row) => `row ${row}`) });",
  },
  {
    language: "python",
    file: "function/fn.py",
    code: 'TABLE = [f"row {row}" for row in range(5000)]',
  },
];

/** The cold start of a module after an edit, compared with that of its first version. */
export const incremental: readonly Case[] = EDITS.map((edit) => ({
  name: `incremental:${edit.language}`,
  run: (bench) => measure(bench, edit),
}));

async function measure(bench: Bench, edit: Edit): Promise<Row[]> {
  const dir = join(bench.workDir, `incremental-${edit.language}`);
  const project = join(dir, "greeter");
  bench.progress(`  building two versions in ${edit.language}`);
  await run(process.execPath, [
    PROGRAM,
    "module",
    "init",
    project,
    `--lang=${edit.language}`,
  ]);
  const first = await build(bench, project, `${edit.language}-v1`);
  await appendFile(join(project, edit.file), `\n${edit.code}\n`);
  const second = await build(bench, project, `${edit.language}-v2`);

  // Each version starts in a new process, so the cache needs a persistent key.
  const keyFile = join(dir, "key");
  await appendFile(keyFile, "benchmark".padEnd(32, "."));
  const serve = async (guest: Guest): Promise<number> => {
    const request = await requestFile(bench, guest.name, guest, {
      timeout: BIG_TIMEOUT,
      config: EXAMPLE_CONFIG,
    });
    const flags = ["--artifact-key-file", keyFile];
    return await firstCallUs(bench, join(dir, "cache"), request, flags);
  };
  const moduleRun = async (guest: Guest): Promise<number> => {
    const startedMs = performance.now();
    const module = join(bench.moduleDir, guest.path);
    const xr = join(project, "xr.yaml");
    await run(
      process.execPath,
      [PROGRAM, "module", "run", module, "--xr", xr],
      {
        env: { ...process.env, XDG_CACHE_HOME: join(dir, "user-cache") },
      },
    );
    return 1000 * (performance.now() - startedMs);
  };

  const rows: Row[] = [];
  for (const [command, start] of [
    ["serve", serve],
    ["module run", moduleRun],
  ] as const) {
    const before = await costOf(() => start(first));
    const after = await costOf(() => start(second));
    const measurement = `second version of a ${edit.language} module, ${command}`;
    rows.push(
      row(`${measurement}, cold start`, after.wallUs, before.wallUs, true),
      row(`${measurement}, CPU`, after.cpuUs, before.cpuUs, false),
    );
  }
  return rows;
}

/** Starts a server, and returns the latency of its first call. */
function firstCallUs(
  bench: Bench,
  cacheDir: string,
  requestFile: string,
  flags: readonly string[],
): Promise<number> {
  return withServers(
    [startFunction({ moduleDir: bench.moduleDir, cacheDir, flags })],
    async ([server]) => {
      const address = server?.address ?? "";
      const results = await bench.client.load({
        targets: [{ name: "first", address, method: "v1", requestFile }],
        rounds: 1,
        roundCalls: 1,
        warmupCalls: 0,
        concurrency: 1,
        deadlineMs: FIRST_CALL_MS,
        maxDurationMs: FIRST_CALL_MS,
      });
      return requireAllOk(results)[0]?.samplesUs[0] ?? NaN;
    },
  );
}

async function build(
  bench: Bench,
  project: string,
  name: string,
): Promise<Guest> {
  await run(join(project, "build"));
  const path = `${name}.wasm`;
  const target = join(bench.moduleDir, path);
  await copyFile(join(project, "out/greeter.wasm"), target);
  return { name, path, sizeBytes: (await readFile(target)).length };
}

/** @param start returns its wall time in microseconds */
async function costOf(start: () => Promise<number>): Promise<Cost> {
  const before = childCpuUs(process.pid);
  const wallUs = await start();
  return { wallUs, cpuUs: childCpuUs(process.pid) - before };
}

function row(
  measurement: string,
  secondUs: number,
  firstUs: number,
  hasTarget: boolean,
): Row {
  const ratio = secondUs / firstUs;
  return {
    measurement,
    result: formatUs(secondUs),
    baseline: `first version ${formatUs(firstUs)}`,
    comparison: formatRatio(ratio),
    target: hasTarget
      ? checkTarget(ratio, { kind: "at-most", limit: 0.33, unit: "× first" })
      : "",
  };
}
