/**
 * `npm run bench`: measures the built function and prints one table. `--quick` makes fewer calls,
 * and positional arguments select cases by name.
 */
import { mkdir, mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";

import { errorText } from "../src/common/errors.js";
import type { Bench, Case } from "./bench.js";
import { cases } from "./cases/index.js";
import {
  buildGrpcGoClient,
  createGrpcGoClient,
  hasGo,
} from "./grpc-go-client.js";
import { createGrpcJsClient } from "./grpc-js-client.js";
import { prepareGuests } from "./guests.js";
import type { LoadClient } from "./load-client.js";
import { machineText } from "./machine.js";
import { renderTable, type Row } from "./table.js";

try {
  process.exitCode = await main();
} catch (thrown) {
  progress(`bench: ${errorText(thrown)}`);
  process.exitCode = 2;
}

/** Returns the exit code: 1 if a case failed or could not be measured, otherwise 0. */
async function main(): Promise<number> {
  const { values, positionals } = parseArgs({
    options: {
      quick: { type: "boolean", default: false },
    },
    allowPositionals: true,
  });
  const workDir = await mkdtemp(join(tmpdir(), "function-wasm-bench-"));
  try {
    const bench = await prepare(workDir, values.quick);
    const chosen = chooseCases(positionals);
    const { rows, failures } = await measure(bench, chosen);
    report(bench, rows, failures);
    return failures.length > 0 ? 1 : 0;
  } finally {
    await rm(workDir, { recursive: true, force: true });
  }
}

function report(
  bench: Bench,
  rows: readonly Row[],
  failures: readonly string[],
): void {
  const how = `load from ${bench.client.name}${bench.quick ? ", quick" : ""}`;
  console.log(`\n${machineText()}, ${how}\n`);
  console.log(renderTable(rows));
  for (const failure of failures) console.log(`failed: ${failure}`);
}

/**
 * A name selects one case, or a group: `languages` selects `languages:go` and the other languages.
 */
function chooseCases(names: readonly string[]): readonly Case[] {
  const isNamed = (one: Case, name: string): boolean =>
    one.name === name || one.name.startsWith(`${name}:`);
  const unknown = names.find(
    (name) => !cases.some((one) => isNamed(one, name)),
  );
  if (unknown !== undefined) {
    const known = cases.map(({ name }) => name).join(", ");
    throw new Error(`no case \`${unknown}\`, expected one of ${known}`);
  }
  if (names.length === 0) return cases;
  return cases.filter((one) => names.some((name) => isNamed(one, name)));
}

async function prepare(workDir: string, quick: boolean): Promise<Bench> {
  const moduleDir = join(workDir, "modules");
  await mkdir(moduleDir);
  const [client, guests] = [
    await chooseClient(),
    await prepareGuests(moduleDir),
  ];
  return { client, guests, moduleDir, workDir, quick, progress };
}

async function chooseClient(): Promise<LoadClient> {
  if (await hasGo()) return createGrpcGoClient(await buildGrpcGoClient());
  progress(
    "go is not installed: using the grpc-js client, whose maximum rate limits every figure",
  );
  return createGrpcJsClient();
}

/** Runs the cases. A failure does not stop the others, and is reported at the end. */
async function measure(
  bench: Bench,
  chosen: readonly Case[],
): Promise<{ rows: Row[]; failures: string[] }> {
  const rows: Row[] = [];
  const failures: string[] = [];
  for (const one of chosen) {
    progress(one.name);
    try {
      const measured = await one.run(bench);
      rows.push(...measured);
      for (const { isFailure, measurement, target } of measured)
        if (isFailure) failures.push(`${one.name}: ${measurement}: ${target}`);
    } catch (error) {
      failures.push(`${one.name}: ${errorText(error)}`);
    }
  }
  return { rows, failures };
}

function progress(line: string): void {
  console.error(line);
}
