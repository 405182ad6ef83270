import { fromBinary } from "@bufbuild/protobuf";

import { bytesField } from "../../src/function/protobuf/wire.js";
import { RunFunctionResponseSchema } from "../../src/gen/run_function_pb.js";
import { startFunction } from "../../test/support/harness/server.js";
import type { Bench, Case } from "../bench.js";
import { cpuPerCall, withSides } from "../cpu-per-call.js";
import { realisticStates } from "../realistic-state.js";
import { startRegistry } from "../registry.js";
import { type RequestParts, smallState } from "../request.js";
import { checkTarget, formatUs, type Row } from "../table.js";
import { moduleWithResponse } from "./restricted.js";

const RESOURCES = 50;

/**
 * The CPU time of the default for tenants. The baseline pins the same module, so it also saves reading
 * `module.from` and the cached `pullModule` decision.
 */
export const confinement: Case = {
  name: "confinement",
  async run(bench) {
    const { observed, desired } = realisticStates(RESOURCES);
    const wasm = await moduleWithResponse(Buffer.from(bytesField(2, desired)));
    const registry = await startRegistry(wasm, false);
    try {
      const ref = `${registry.authority}/${registry.repository}@${registry.digest}`;
      const xr = Buffer.concat([observed, smallState({ module: { ref } })]);
      return [
        await measure(bench, "adds", ref, { observed: xr }),
        await measure(bench, "copies", ref, { observed: xr, desired }),
      ];
    } finally {
      await registry.close();
    }
  },
};

async function measure(
  bench: Bench,
  verb: string,
  ref: string,
  states: Pick<RequestParts, "observed" | "desired">,
): Promise<Row> {
  const compositionPolicy =
    'permit (principal, action == Action::"pullModule", resource);';
  const [pinned = NaN, chosen = NaN] = await withSides(async (sideOf) => {
    const sides = [];
    for (const choice of [{ oci: { ref } }, { from: "spec.module" }]) {
      const server = await startFunction({
        cacheDir: `${bench.workDir}/confinement-${sides.length}`,
      });
      const module = { type: "OCI", ...choice };
      sides.push(sideOf(server, { modulePath: "", module, compositionPolicy }));
    }
    const workload = { states, check: requireResources };
    return await cpuPerCall(sides, RESOURCES, bench.quick, workload);
  });
  return {
    measurement: `tenant's module ${verb} ${RESOURCES} resources, CPU per call`,
    result: formatUs(chosen),
    baseline: `pinned ${formatUs(pinned)}`,
    comparison: `+${formatUs(chosen - pinned)}`,
    target: checkTarget((chosen - pinned) / 1_000, {
      kind: "at-most",
      limit: 0.5,
      unit: "ms more",
    }),
  };
}

function requireResources(response: Uint8Array, count: number): void {
  const { desired, results } = fromBinary(RunFunctionResponseSchema, response);
  const found = Object.keys(desired?.resources ?? {}).length;
  if (found === count) return;
  const messages = results.map(({ message }) => message).join("; ");
  throw new Error(`expected ${count} resources, got ${found}: ${messages}`);
}
