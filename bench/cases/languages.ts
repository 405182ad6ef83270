import { copyFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";

import { type Bench, type Case, EXAMPLE_CONFIG } from "../bench.js";
import { coldStartUs } from "../cold-start.js";
import { cpuPerCall, type Side, withSides } from "../cpu-per-call.js";
import { memoryOf } from "../process-usage.js";
import { runFunctionRequest } from "../request.js";
import {
  type ServerProcess,
  snapshotTaken,
  startFunction,
} from "../../test/support/harness/server.js";
import { formatRatio, formatUs, checkTarget, type Row } from "../table.js";
import { buildTemplate, startNative, templateDir } from "../templates.js";

interface Template {
  readonly name: string;
  readonly language: string;
  /** See {@link buildTemplate}. */
  readonly overlay?: string;
  /** The language of the native server. The Rust template has none, so it is compared with Go. */
  readonly native: string;
  /** The largest acceptable ratio to native CPU, by number of resources. */
  readonly limits: Readonly<Record<number, number>>;
}

const TEMPLATES: readonly Template[] = [
  { name: "go", language: "go", native: "go", limits: { 10: 2.5, 50: 2 } },
  {
    name: "go-templating",
    language: "go",
    overlay: "go-templating",
    native: "go",
    limits: { 10: 2.5, 50: 2 },
  },
  { name: "rust", language: "rust", native: "go", limits: { 50: 1.1 } },
  {
    name: "python",
    language: "python",
    native: "python",
    limits: { 10: 4, 50: 3 },
  },
  {
    name: "python-read-all",
    language: "python",
    overlay: "python-read-all",
    native: "python",
    limits: { 10: 4, 50: 3 },
  },
  {
    name: "typescript",
    language: "typescript",
    native: "typescript",
    limits: { 50: 2 },
  },
  {
    name: "typescript-read-all",
    language: "typescript",
    overlay: "typescript-read-all",
    native: "typescript",
    limits: { 50: 3 },
  },
];

/** Ascending, because peak memory is never reset. */
const COUNTS = [1, 10, 50, 500];

/**
 * CPU per call and peak memory of each template on realistic state, compared with the same source
 * served natively.
 */
export const languages: readonly Case[] = TEMPLATES.map((template) => ({
  name: `languages:${template.name}`,
  run: (bench) => measure(bench, template),
}));

async function measure(bench: Bench, template: Template): Promise<Row[]> {
  const { language, name, native: nativeLanguage, overlay } = template;
  bench.progress(`  building ${name}`);
  const dir = await buildTemplate(language, overlay);
  const modulePath = `template-${name}.wasm`;
  await copyFile(
    join(dir, "out/greeter.wasm"),
    join(bench.moduleDir, modulePath),
  );
  const step = { modulePath, timeout: "30s", config: EXAMPLE_CONFIG };
  const nativeStep = { ...step, isNative: true };
  return await withSides(async (sideOf) => {
    const nativeDir =
      nativeLanguage === language ? dir : templateDir(nativeLanguage);
    const native = sideOf(
      await startNative(nativeLanguage, nativeDir),
      nativeStep,
    );
    const cacheDir = join(bench.workDir, `languages-${name}`);
    bench.progress(`  compiling ${name}`);
    const startedAtMs = performance.now();
    const server = await startFunction({
      moduleDir: bench.moduleDir,
      cacheDir,
    });
    const wasm = sideOf(server, step);
    await wasm.client.call(runFunctionRequest(step));
    const compiledUs = (performance.now() - startedAtMs) * 1000;
    if (language === "go") await snapshotTaken(server);

    const rows: Row[] = [];
    const perResourceUs = new Map<number, number>();
    for (const count of COUNTS) {
      const [moduleUs = NaN, nativeUs = NaN] = await cpuPerCall(
        [wasm, native],
        count,
        bench.quick,
      );
      perResourceUs.set(count, moduleUs / count);
      rows.push(row(template, count, [moduleUs, nativeUs], [wasm, native]));
    }
    rows.push(growthRow(name, perResourceUs));
    if (overlay !== undefined) return rows;
    if (language === "go") rows.push(await stepEnvRow(bench, server, wasm));
    const nativeGo =
      nativeLanguage === "go"
        ? native
        : sideOf(await startNative("go", templateDir("go")), nativeStep);
    rows.push(await cacheHitRow(bench, name, wasm, nativeGo));
    const precompiledUs = await coldStartUs(bench, modulePath);
    rows.push({
      measurement: `${name}: cold start with precompiled code`,
      result: formatUs(precompiledUs),
      baseline: `by default ${formatUs(compiledUs)}`,
      comparison: formatRatio(precompiledUs / compiledUs),
      target: "",
    });
    return rows;
  });
}

async function stepEnvRow(
  bench: Bench,
  server: ServerProcess,
  wasm: Side,
): Promise<Row> {
  const step = { ...wasm.step, env: [{ name: "WORKSPACE", value: "bench" }] };
  const noSnapshot = "no snapshot: every run initializes the module";
  await wasm.client.call(runFunctionRequest(step));
  while (server.count("snapshot taken") + server.count(noSnapshot) < 2)
    await delay(100);
  const [withUs = NaN, withoutUs = NaN] = await cpuPerCall(
    [{ ...wasm, step }, wasm],
    1,
    bench.quick,
  );
  const ratio = withUs / withoutUs;
  return {
    measurement: "go, 1 resource: CPU per call with the step's env",
    result: formatUs(withUs),
    baseline: `without ${formatUs(withoutUs)}`,
    comparison: formatRatio(ratio),
    target: checkTarget(ratio, { kind: "at-most", limit: 1.25, unit: "×" }),
  };
}

async function cacheHitRow(
  bench: Bench,
  name: string,
  wasm: Side,
  nativeGo: Side,
): Promise<Row> {
  const cached = { ...wasm, step: { ...wasm.step, cacheMaxAge: "1h" } };
  const [hitUs = NaN, nativeUs = NaN] = await cpuPerCall(
    [cached, nativeGo],
    50,
    bench.quick,
  );
  const ratio = hitUs / nativeUs;
  return {
    measurement: `${name}, 50 resources: CPU per response cache hit`,
    result: formatUs(hitUs),
    baseline: `native go ${formatUs(nativeUs)}`,
    comparison: formatRatio(ratio),
    target: checkTarget(ratio, {
      kind: "at-most",
      limit: 0.35,
      unit: "× native",
    }),
  };
}

function row(
  { limits, name, native }: Template,
  count: number,
  [moduleUs, nativeUs]: readonly [number, number],
  [wasm, baseline]: readonly [Side, Side],
): Row {
  const peak = ({ pid }: Side) => `${memoryOf(pid).peakMb.toFixed(0)} MiB`;
  const ratio = moduleUs / nativeUs;
  const limit = limits[count];
  return {
    measurement: `${name}, ${count} resource${count === 1 ? "" : "s"}: CPU per call, peak memory`,
    result: `${formatUs(moduleUs)}, ${peak(wasm)}`,
    baseline: `native ${native} ${formatUs(nativeUs)}, ${peak(baseline)}`,
    comparison: formatRatio(ratio),
    target:
      limit !== undefined
        ? checkTarget(ratio, { kind: "at-most", limit, unit: "× native" })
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
    measurement: `${name}: CPU per resource at 500`,
    result: formatUs(at500),
    baseline: `at 50 ${formatUs(at50)}`,
    comparison: formatRatio(at500 / at50),
    target: checkTarget(at500 / at50, {
      kind: "at-most",
      limit: 1.25,
      unit: "× (linear)",
    }),
  };
}
