/** A rebuild after a one-line edit: `module build`, and `./build` of the same function after `module init`. */
import { execFile } from "node:child_process";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";

import type { Bench, Case } from "../bench.js";
import { ascending, percentile } from "../percentile.js";
import { childCpuUs } from "../process-usage.js";
import { checkTarget, formatRatio, formatUs, type Row } from "../table.js";
import { EDITED_TEXT, type Template, TEMPLATES } from "./edit-loop.js";

const CLI = join(import.meta.dirname, "../../dist/main.js");
const run = promisify(execFile);

/** In microseconds. */
interface Sample {
  readonly CPU: number;
  readonly latency: number;
}

export const rebuild: readonly Case[] = TEMPLATES.map((template) => ({
  name: `rebuild:${template.language}`,
  run: (bench) => measure(bench, template),
}));

async function measure(
  bench: Bench,
  { file, language }: Template,
): Promise<Row[]> {
  bench.progress(`  rebuilding the ${language} template`);
  const minimal = join(bench.workDir, `minimal-${language}`);
  const converted = join(bench.workDir, `converted-${language}`);
  for (const dir of [minimal, converted])
    await run(CLI, ["module", "init", dir, `--lang=${language}`, "--minimal"]);
  await run(CLI, ["module", "init", converted]);

  const command: Sample[] = [];
  const script: Sample[] = [];
  for (let round = 0; round <= (bench.quick ? 3 : 9); round++) {
    command.push(
      await editAndRun(join(minimal, file), CLI, ["module", "build", minimal]),
    );
    script.push(
      await editAndRun(join(converted, file), join(converted, "build"), []),
    );
  }

  return (["CPU", "latency"] as const).map((field) => {
    // The first round fills the caches.
    const median = (samples: Sample[]): number =>
      percentile(ascending(samples.slice(1).map((each) => each[field])), 50);
    const ratio = median(command) / median(script);
    return {
      measurement: `${language}, edit and module build, ${field}`,
      result: formatUs(median(command)),
      baseline: `./build ${formatUs(median(script))}`,
      comparison: formatRatio(ratio),
      target: checkTarget(ratio, {
        kind: "at-most",
        limit: 1,
        unit: "× ./build",
      }),
    };
  });
}

async function editAndRun(
  file: string,
  program: string,
  args: readonly string[],
): Promise<Sample> {
  const label = `app.kubernetes.io/managed-by-${Date.now()}`;
  const source = await readFile(file, "utf8");
  await writeFile(file, source.replace(EDITED_TEXT, label));
  const cpuBeforeUs = childCpuUs(process.pid);
  const startedAtMs = performance.now();
  await run(program, args);
  const latency = (performance.now() - startedAtMs) * 1000;
  return { CPU: childCpuUs(process.pid) - cpuBeforeUs, latency };
}
