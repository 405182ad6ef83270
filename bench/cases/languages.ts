import { copyFile, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { fromBinary, toJson } from "@bufbuild/protobuf";

import { RunFunctionResponseSchema } from "../../src/gen/run_function_pb.js";
import {
  type Bench,
  type Case,
  EXAMPLE_CONFIG,
  FIRST_CALL_MS,
} from "../bench.js";
import { allGood } from "../load-client.js";
import { ascending, percentile } from "../percentile.js";
import { cpuUs, memoryOf } from "../process-usage.js";
import { realisticStates } from "../realistic-state.js";
import { runFunctionRequest } from "../request.js";
import { startFunction, withServers } from "../server-process.js";
import { formatRatio, formatUs, judge, type Row } from "../table.js";
import { buildTemplate, startNative, templateDir } from "../templates.js";

interface Template {
  readonly name: string;
  readonly language: string;
  /** As in {@link buildTemplate}. */
  readonly overlay?: string;
  /** The language of the native server. Rust has no official SDK. */
  readonly native: string;
  /** The largest acceptable ratio to native CPU, at 50 resources. */
  readonly limit?: number;
}

const TEMPLATES: readonly Template[] = [
  { name: "go", language: "go", native: "go" },
  { name: "rust", language: "rust", native: "go" },
  { name: "python", language: "python", native: "python", limit: 3 },
  {
    name: "typescript",
    language: "typescript",
    native: "typescript",
    limit: 2,
  },
  {
    name: "typescript-read-all",
    language: "typescript",
    overlay: "typescript-read-all",
    native: "typescript",
    limit: 3,
  },
];

/** Ascending, because peak memory is never reset. */
const COUNTS = [1, 10, 50, 500];

/** CPU per call and peak memory of each template on realistic state, beside the same source served natively. */
export const languages: readonly Case[] = TEMPLATES.map((template) => ({
  name: `languages:${template.name}`,
  run: (bench) => measure(bench, template),
}));

/** A server under test. */
interface Side {
  readonly pid: number;
  readonly address: string;
  readonly isNative: boolean;
}

async function measure(bench: Bench, template: Template): Promise<Row[]> {
  const { language, name, native: nativeLanguage, overlay } = template;
  bench.say(`  building ${name}`);
  const dir = await buildTemplate(language, overlay);
  const modulePath = `template-${name}.wasm`;
  await copyFile(
    join(dir, "out/greeter.wasm"),
    join(bench.moduleDir, modulePath),
  );
  const server = await startNative(
    nativeLanguage,
    nativeLanguage === language ? dir : templateDir(nativeLanguage),
  );
  const cacheDir = join(bench.workDir, `languages-${name}`);
  return await withServers(
    [startFunction({ moduleDir: bench.moduleDir, cacheDir })],
    async ([ours]) => {
      if (ours === undefined) return [];
      const sides: readonly [Side, Side] = [
        { pid: ours.pid, address: ours.address, isNative: false },
        { pid: server.pid, address: server.address, isNative: true },
      ];
      bench.say(`  compiling ${name}`);
      await (
        await callerOf(bench, sides[0], modulePath, 1)
      )(1);
      if (language === "go") await ours.logged("snapshot taken");
      const rows: Row[] = [];
      const perResourceUs = new Map<number, number>();
      for (const count of COUNTS) {
        const [moduleUs, nativeUs] = await cpuPerCall(
          bench,
          sides,
          modulePath,
          count,
        );
        perResourceUs.set(count, moduleUs / count);
        rows.push(row(template, count, [moduleUs, nativeUs], sides));
      }
      return [...rows, growthRow(name, perResourceUs)];
    },
  ).finally(() => server.stop());
}

/** Returns a function that makes calls one at a time, and resolves to the server's CPU per call. */
async function callerOf(
  bench: Bench,
  side: Side,
  modulePath: string,
  count: number,
) {
  const requestFile = join(bench.workDir, `languages-${side.pid}.request`);
  await writeFile(
    requestFile,
    runFunctionRequest({
      ...realisticStates(count),
      modulePath,
      timeout: "30s",
      config: EXAMPLE_CONFIG,
      isNative: side.isNative,
    }),
  );
  return async (calls: number): Promise<number> => {
    const before = cpuUs(side.pid);
    const [result] = allGood(
      await bench.client.load({
        targets: [
          {
            name: "template",
            address: side.address,
            method: "v1",
            requestFile,
          },
        ],
        rounds: 1,
        roundCalls: calls,
        warmupCalls: 0,
        concurrency: 1,
        deadlineMs: FIRST_CALL_MS,
        maxDurationMs: FIRST_CALL_MS,
      }),
    );
    const usedUs = cpuUs(side.pid) - before;
    requireWork(result?.firstAnswer ?? new Uint8Array(), count);
    return usedUs / calls;
  };
}

/** Both servers must do the same work: add a ConfigMap, and label every desired resource. */
function requireWork(response: Uint8Array, count: number): void {
  const message = fromBinary(RunFunctionResponseSchema, response);
  const json = JSON.stringify(toJson(RunFunctionResponseSchema, message));
  const labelled = json.split('"app.kubernetes.io/managed-by"').length - 1;
  if (labelled !== count + 1)
    throw new Error(
      `expected ${count + 1} labelled resources, got ${labelled}`,
    );
}

/** The median of alternating rounds, after one round of warm-up. */
async function cpuPerCall(
  bench: Bench,
  [ours, native]: readonly [Side, Side],
  modulePath: string,
  count: number,
): Promise<[moduleUs: number, nativeUs: number]> {
  const calls = Math.ceil((bench.quick ? 1_000 : 3_000) / (count + 25));
  const callModule = await callerOf(bench, ours, modulePath, count);
  const callNative = await callerOf(bench, native, modulePath, count);
  const moduleUs: number[] = [];
  const nativeUs: number[] = [];
  for (let round = 0; round <= (bench.quick ? 3 : 7); round++) {
    moduleUs.push(await callModule(calls));
    nativeUs.push(await callNative(calls));
  }
  const median = (samples: number[]) =>
    percentile(ascending(samples.slice(1)), 50);
  return [median(moduleUs), median(nativeUs)];
}

function row(
  { limit, name, native }: Template,
  count: number,
  [moduleUs, nativeUs]: readonly [number, number],
  [ours, theirs]: readonly [Side, Side],
): Row {
  const peak = ({ pid }: Side) => `${memoryOf(pid).peakMb.toFixed(0)} MB`;
  const ratio = moduleUs / nativeUs;
  return {
    what: `${name}, ${count} resource${count === 1 ? "" : "s"}: CPU per call, peak memory`,
    ours: `${formatUs(moduleUs)}, ${peak(ours)}`,
    beside: `native ${native} ${formatUs(nativeUs)}, ${peak(theirs)}`,
    ratio: formatRatio(ratio),
    target:
      count === 50 && limit !== undefined
        ? judge(ratio, { kind: "at-most", limit, unit: "× native" })
        : "",
  };
}

function growthRow(
  name: string,
  perResourceUs: ReadonlyMap<number, number>,
): Row {
  const [at50 = NaN, at500 = NaN] = [50, 500].map((count) =>
    perResourceUs.get(count),
  );
  return {
    what: `${name}: CPU per resource at 500`,
    ours: formatUs(at500),
    beside: `at 50 ${formatUs(at50)}`,
    ratio: formatRatio(at500 / at50),
    target: judge(at500 / at50, {
      kind: "at-most",
      limit: 1.25,
      unit: "× (linear)",
    }),
  };
}
