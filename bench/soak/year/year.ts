/** `npm run soak -- --year`: checks that an old pod and its replacement behave like new ones. */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { machineText } from "../../machine.js";
import { renderTable } from "../../table.js";
import type { YearOptions } from "../options.js";
import { isMet } from "../verdict.js";
import { deployFunction } from "./deployed-function.js";
import { renderGrowth, samplePod } from "./growth.js";
import { install } from "./installation.js";
import { type Pod, startPod } from "./pod.js";
import { startRegistries } from "./registries.js";
import {
  measureReplacement,
  simulateDay,
  type Simulation,
} from "./simulation.js";
import { yearReport } from "./verdict.js";

const FUNCTIONS = 20;
const SAMPLES = 8;

/** Prints the report, and returns whether every target was met. */
export async function soakYear({
  checkout,
  days,
}: YearOptions): Promise<boolean> {
  const dir = await mkdtemp(join(tmpdir(), "function-wasm-soak-"));
  const registries = await startRegistries();
  let pod: Pod | undefined;
  try {
    const functions = await Promise.all(
      Array.from({ length: FUNCTIONS }, (_, index) =>
        deployFunction(registries, index),
      ),
    );
    const monthly = await deployFunction(registries, FUNCTIONS + 1);
    const installation = await install(checkout, dir, registries);
    pod = await startPod(installation);
    const responses = { total: 0, wrong: [] };
    return await run(
      { installation, registries, pod, functions, monthly, responses },
      days,
    );
  } finally {
    await pod?.remove();
    await registries.stop();
    await rm(dir, { recursive: true, force: true });
  }
}

async function run(simulation: Simulation, days: number): Promise<boolean> {
  const { pod, registries, responses } = simulation;
  await simulateDay(simulation, 1);
  const samples = new Map([[1, await samplePod(pod)]]);
  const first = await measureReplacement(simulation);
  for (let day = 2; day <= days; day++) {
    await simulateDay(simulation, day);
    if (day % Math.ceil(days / SAMPLES) !== 0 && day !== days) continue;
    samples.set(day, await samplePod(pod));
    console.error(
      `day ${day} of ${days} after ${process.uptime().toFixed(0)} s, ${responses.wrong.length} wrong responses`,
    );
  }
  const last = await measureReplacement(simulation);

  const releases = registries.releaseCount();
  const rows = yearReport({ days, releases, responses, first, last });
  console.log(`\n${machineText()}\n`);
  console.log(`${renderGrowth(samples)}\n\n${renderTable(rows)}`);
  for (const { wrong } of [responses, first.responses, last.responses])
    for (const text of wrong.slice(0, 3)) console.log(text);
  return isMet(rows);
}
