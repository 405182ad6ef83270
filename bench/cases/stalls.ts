import { randomBytes } from "node:crypto";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { errorText } from "../../src/common/errors.js";
import { assembleText } from "../../test/support/guests.js";
import { PROGRAM } from "../../test/support/harness/command.js";
import type { FunctionOptions } from "../../test/support/harness/server.js";
import { BASELINE_PROGRAM, type Bench, type Case } from "../bench.js";
import { startSweepRegistry, type SweepRegistry } from "../stalls/registry.js";
import { inflationRows, seriesRow } from "../stalls/report.js";
import { type Sample, samplesFor } from "../stalls/samples.js";
import { type Cost, searchSample } from "../stalls/search.js";
import { imageSeries } from "../stalls/series/images.js";
import { manifestSeries } from "../stalls/series/manifests.js";
import { moduleSeries } from "../stalls/series/modules.js";
import { responseSeries } from "../stalls/series/responses.js";
import { runSeries } from "../stalls/series/series.js";
import { waitSeries } from "../stalls/series/waits.js";
import { prepareSignatures } from "../stalls/signatures.js";
import type { Row } from "../table.js";

/** Selects the samples and series whose names contain this text. */
const SAMPLE = process.env["SAMPLE"] ?? "";

/** Every sample and series runs once in each pass. */
interface Pass {
  /** The start of their names. */
  readonly name: string;
  readonly flags: readonly string[];
  readonly isRecorded: boolean;
}

const PASSES: readonly Pass[] = [
  { name: "default", flags: [], isRecorded: false },
  { name: "debug", flags: ["--debug"], isRecorded: true },
];

/**
 * Searches for an input that blocks the server's main thread or fills its memory. With
 * `BASELINE_PROGRAM`, it searches that build instead.
 */
export const stalls: Case = {
  name: "stalls",
  async run(bench) {
    const source = new URL("../guests/relay.wat", import.meta.url);
    const module = await assembleText(await readFile(source, "utf8"));
    const registry = await startSweepRegistry(module);
    try {
      const { bundle, flags } = await prepareSignatures(
        bench.workDir,
        registry,
      );
      const keyFile = join(bench.workDir, "stalls.key");
      await writeFile(keyFile, randomBytes(32).toString("hex"));
      const samples = samplesFor(registry, bundle);
      const rows: Row[] = [];
      for (const pass of PASSES) {
        const options = {
          program: BASELINE_PROGRAM ?? PROGRAM,
          cacheDir: join(bench.workDir, `stalls-${pass.name}`),
          flags: [...flags, `--artifact-key-file=${keyFile}`, ...pass.flags],
        };
        rows.push(
          ...(await sweepSamples(bench, pass, samples, options)),
          ...(await sweepSeries(bench, pass, registry, options)),
        );
      }
      if (rows.length === 0)
        throw new Error(`no sample or series has "${SAMPLE}" in its name`);
      return rows;
    } finally {
      await registry.stop();
    }
  },
};

async function sweepSamples(
  bench: Bench,
  pass: Pass,
  samples: readonly Sample[],
  options: FunctionOptions,
): Promise<Row[]> {
  // The request carries the module's response.
  const flags = [...(options.flags ?? []), "--max-recv-message-size=20"];
  if (pass.isRecorded) flags.push(`--record-dir=${options.cacheDir}-recorded`);
  const costs: Cost[] = [];
  for (const sample of samples) {
    const name = `${pass.name} sample: ${sample.name}`;
    if (!name.includes(SAMPLE)) continue;
    costs.push(
      ...(await timed(bench, name, () =>
        searchSample({ ...sample, name }, { ...options, flags }),
      )),
    );
  }
  return inflationRows(costs);
}

/** A series that cannot be measured fails, and does not stop the others. */
async function sweepSeries(
  bench: Bench,
  pass: Pass,
  registry: SweepRegistry,
  options: FunctionOptions,
): Promise<Row[]> {
  const groups = [
    responseSeries,
    waitSeries,
    manifestSeries,
    moduleSeries,
    imageSeries,
  ];
  const rows: Row[] = [];
  for (const series of groups.flatMap((group) => group(registry))) {
    const name = `${pass.name} series: ${series.name}`;
    if (!name.includes(SAMPLE)) continue;
    const isRecorded = pass.isRecorded || series.isRecorded;
    try {
      const result = await timed(bench, name, () =>
        runSeries({ ...series, isRecorded }, registry, options),
      );
      const row = seriesRow(name, result);
      bench.progress(`    ${row.result}: ${row.target}`);
      for (const line of result.outcomes) bench.progress(`    ${line}`);
      rows.push(row);
    } catch (thrown) {
      const target = `not measured: ${errorText(thrown)}`;
      rows.push({
        measurement: name,
        result: "",
        baseline: "",
        comparison: "",
        target,
        isFailure: true,
      });
    }
  }
  return rows;
}

async function timed<T>(
  bench: Bench,
  name: string,
  work: () => Promise<T>,
): Promise<T> {
  bench.progress(`  ${name}`);
  const startedAtMs = performance.now();
  const result = await work();
  bench.progress(
    `    took ${((performance.now() - startedAtMs) / 1000).toFixed(0)} s`,
  );
  return result;
}
