import { mkdtemp, readdir, stat } from "node:fs/promises";
import { join } from "node:path";

import {
  type Bench,
  BIG_TIMEOUT,
  type Case,
  EXAMPLE_CONFIG,
} from "../bench.js";
import { requireSuccess } from "../cold-start.js";
import { connectFunction } from "../../test/support/harness/client.js";
import { cpuWithChildrenUs } from "../process-usage.js";
import { runFunctionRequest } from "../request.js";
import {
  snapshotTaken,
  startFunction,
} from "../../test/support/harness/server.js";
import { checkTarget, formatRatio, formatUs } from "../table.js";
import { buildTemplate } from "../templates.js";

const MODULE = "greeter.wasm";

/** The disk space and CPU that the Go template's compiled code and snapshot take. */
export const goCompile: Case = {
  name: "go-compile",
  async run(bench) {
    const moduleDir = join(await buildTemplate("go"), "out");
    const { size } = await stat(join(moduleDir, MODULE));
    const { bytes, us } = await compile(bench, moduleDir);
    const secondsPerMb = us / 1e6 / (size / 1e6);
    return [
      {
        measurement: "Go template: compiled code and snapshot",
        result: `${(bytes / 1e6).toFixed(0)} MB`,
        baseline: `module ${(size / 1e6).toFixed(0)} MB`,
        comparison: formatRatio(bytes / size),
        target: checkTarget(bytes / size, {
          kind: "at-most",
          limit: 2.4,
          unit: "× module",
        }),
      },
      {
        measurement: "Go template: CPU from module file to snapshot",
        result: formatUs(us),
        baseline: `module ${(size / 1e6).toFixed(0)} MB`,
        comparison: `${secondsPerMb.toFixed(2)} s per MB`,
        target: checkTarget(secondsPerMb, {
          kind: "at-most",
          limit: 1.15,
          unit: "s per MB",
        }),
      },
    ];
  },
};

async function compile(
  bench: Bench,
  moduleDir: string,
): Promise<{ bytes: number; us: number }> {
  const cacheDir = await mkdtemp(join(bench.workDir, "go-compile-"));
  const server = await startFunction({ moduleDir, cacheDir });
  const client = connectFunction(server.address);
  try {
    const beforeUs = cpuWithChildrenUs(server.pid);
    const step = {
      modulePath: MODULE,
      timeout: BIG_TIMEOUT,
      config: EXAMPLE_CONFIG,
    };
    requireSuccess(await client.call(runFunctionRequest(step)));
    await snapshotTaken(server);
    const us = cpuWithChildrenUs(server.pid) - beforeUs;
    return { us, bytes: await sizeOf(join(cacheDir, "compiled")) };
  } finally {
    client.close();
    await server.stop();
  }
}

/** A peer copies the same files. */
async function sizeOf(directory: string): Promise<number> {
  let bytes = 0;
  for (const name of await readdir(directory, { recursive: true }))
    bytes += (await stat(join(directory, name))).size;
  return bytes;
}
