/** Runs a series of distinct inputs, one call at a time, and measures the memory that stays. */
import { setTimeout as sleep } from "node:timers/promises";

import { anonymousMb } from "../../process-usage.js";
import { ALLOWANCE_MB, isFarAbove } from "../allowance.js";
import { MAX_BLOCK_MS, measureCall, requireResponse } from "../meter.js";
import { MODULE_RAN } from "../request.js";
import type { SweepServer } from "../server.js";
import { DEADLINE_MS, type Series } from "./series.js";

export interface DistinctInputs {
  readonly name: string;
  /** Enough to fill the cache under test, or to exceed the allowance if it keeps all of them. */
  readonly count: number;
  /** Publishes one input, and returns the request for it. */
  readonly request: (index: number) => Buffer | Promise<Buffer>;
  /** Matches the first response. Default: the module's own result. */
  readonly response?: RegExp;
  /** Measures anonymous resident memory, which includes the addon's, instead of live memory. */
  readonly isNative?: boolean;
  readonly maxOpenFiles?: number;
}

const READINGS = 4;
/** The server returns free memory to the operating system about 2 s after a burst. */
const RELEASE_MS = 4_000;

export function distinctSeries(inputs: DistinctInputs): Series {
  const { name, count, isNative = false, response = MODULE_RAN } = inputs;
  const allowanceMb = isNative ? ALLOWANCE_MB.anonymous : ALLOWANCE_MB.idle;
  return {
    name: `distinct ${name}, ${count} in turn`,
    allowanceMb,
    maxOpenFiles: inputs.maxOpenFiles,
    async run(server, { keptMb, responses, failures }) {
      let longestMs = 0;
      for (let index = 0; index < count; index++) {
        const request = await inputs.request(index);
        const { blockMs, text, ending } = await measureCall(
          server,
          request,
          DEADLINE_MS,
        );
        if (ending !== null) {
          failures.push(ending);
          return;
        }
        if (index === 0) requireResponse(name, response, text);
        responses.push(text);
        longestMs = Math.max(longestMs, blockMs);
        const isReadingDue = (index + 1) % Math.ceil(count / READINGS) === 0;
        if (!isReadingDue || isNative) continue;
        keptMb.push(await server.liveMb());
        if (isFarAbove(Math.max(...keptMb), allowanceMb)) break;
      }
      keptMb.push(
        await (isNative ? settledAnonymousMb(server) : server.liveMb()),
      );
      if (longestMs > MAX_BLOCK_MS)
        failures.push(`a block of ${(longestMs / 1000).toFixed(1)} s`);
    },
  };
}

async function settledAnonymousMb(server: SweepServer): Promise<number> {
  await server.liveMb();
  await sleep(RELEASE_MS);
  return anonymousMb(server.pid);
}
