import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import { connect, type Caller } from "../../test/integration/loader/caller.js";
import { assembleText } from "../../test/support/guests.js";
import {
  manyFunctions,
  manyInstances,
  nestedBlocks,
  nestedInstances,
  slowModule,
  wrongShapeModule,
} from "../../test/support/hostile-modules.js";
import { FIRST_CALL_MS, type Bench, type Case } from "../bench.js";
import { startFunction, withServers } from "../server-process.js";
import { formatRatio, formatUs, type Row } from "../table.js";

/** Modules that are designed to be expensive to check, compile or instantiate. */
const MODULES: Record<string, () => Uint8Array | Promise<Uint8Array>> = {
  "20 MB without the ABI's exports": () => wrongShapeModule(20_000_000),
  "1,000,000 functions": () => manyFunctions(1_000_000),
  "500,000 nested blocks": () => nestedBlocks(500_000),
  "990 instances of 10,000 globals": () =>
    assembleText(manyInstances(10_000, 990)),
  "990 instances of 990 instances": () => assembleText(nestedInstances(990)),
};

/**
 * The first call of a hostile module, and the slowest call of a tiny module during it. Both are
 * compared with the first call of an ordinary module of 1 MB.
 */
export const hostile: Case = {
  name: "hostile",
  run(bench) {
    const cacheDir = join(bench.workDir, "hostile");
    const server = startFunction({ moduleDir: bench.moduleDir, cacheDir });
    return withServers([server], async ([ours]) => {
      const caller = connect(ours?.address ?? "");
      try {
        await callTiny(bench, caller);
        const ordinary = await firstCall(bench, caller, slowModule(1_000_000));
        if (ordinary.isFatal) throw new Error("the ordinary module failed");
        const rows: Row[] = [];
        for (const [name, make] of Object.entries(MODULES)) {
          const call = await firstCall(bench, caller, await make());
          const outcome = call.isFatal ? "refused" : "accepted";
          rows.push(
            row(`${name}, ${outcome}`, call.us, ordinary.us),
            row(`tiny-v1 beside ${name}, max`, call.tinyUs, ordinary.tinyUs),
          );
        }
        return rows;
      } finally {
        caller.close();
      }
    });
  },
};

async function firstCall(bench: Bench, caller: Caller, module: Uint8Array) {
  const path = "hostile.wasm";
  await writeFile(join(bench.moduleDir, path), module);
  const startedAtMs = performance.now();
  let us = NaN;
  const call = caller
    .call({ module: { type: "Path", path } }, FIRST_CALL_MS)
    .finally(() => (us = (performance.now() - startedAtMs) * 1000));
  const slowestTinyCall = async () => {
    let maxUs = 0;
    while (Number.isNaN(us))
      maxUs = Math.max(maxUs, await callTiny(bench, caller));
    return maxUs;
  };
  const [{ messages }, tinyUs] = await Promise.all([call, slowestTinyCall()]);
  return { us, tinyUs, isFatal: messages.some(isFatal) };
}

/** Returns the latency in microseconds. */
async function callTiny(bench: Bench, caller: Caller): Promise<number> {
  const module = { type: "Path", path: bench.guests.echo.path };
  const startedAtMs = performance.now();
  const { messages } = await caller.call({ module });
  if (messages.some(isFatal)) throw new Error(`tiny: ${messages.join()}`);
  return (performance.now() - startedAtMs) * 1000;
}

function isFatal(message: string): boolean {
  return message.startsWith("FATAL: ");
}

function row(what: string, us: number, ordinaryUs: number): Row {
  return {
    what,
    ours: formatUs(us),
    beside: `ordinary module ${formatUs(ordinaryUs)}`,
    ratio: formatRatio(us / ordinaryUs),
    target: "",
  };
}
